# For the PostgreSQL packages of PGDG. doc/installing.md tells how it is built.
%global sname transactional_kafka
%{!?pgmajorversion:%global pgmajorversion 18}
%{!?pginstdir:%global pginstdir /usr/pgsql-%{pgmajorversion}}

Name:           %{sname}_%{pgmajorversion}
Version:        3.0.0
Release:        1%{?dist}
Summary:        Committed PostgreSQL transactions in Apache Kafka, exactly once
License:        PostgreSQL
# from "make dist"
Source0:        %{sname}-%{version}.zip

BuildRequires:  gcc make unzip
# This package also has the headers of libpq, by which a relay talks to its source.
BuildRequires:  postgresql%{pgmajorversion}-devel
BuildRequires:  pkgconfig(libcjson)
BuildRequires:  pkgconfig(libcurl) >= 7.76
BuildRequires:  pkgconfig(openssl)
BuildRequires:  pkgconfig(rdkafka) >= 2.0.2
# The automatic dependency on librdkafka.so.1 would accept EL9's version 1.6. Confluent's package is librdkafka1.
Requires:       (librdkafka >= 2.0.2 or librdkafka1 >= 2.0.2)
Requires:       postgresql%{pgmajorversion}-libs
Requires:       postgresql%{pgmajorversion}-server

%description
Change data capture for PostgreSQL. A background worker of the server sends
what transactions have changed to Apache Kafka: exactly once, in commit order,
each transaction complete. It needs no other process next to PostgreSQL.

The server loads the library when it starts, so add transactional_kafka to
shared_preload_libraries.

%prep
%setup -q -n %{sname}-%{version}

%build
# PGXS would add the RUNPATH %%{pginstdir}/lib, which check-rpaths refuses on EL10 and Fedora. The library needs none,
# because PGDG's package with libpq names that folder in /etc/ld.so.conf.d.
%{__make} %{?_smp_mflags} PG_CONFIG=%{pginstdir}/bin/pg_config enable_rpath=no C_STANDARD=gnu2x

%install
%{__make} install PG_CONFIG=%{pginstdir}/bin/pg_config DESTDIR=%{buildroot}
# The documents link to each other, so they are packaged with the folders of the source.
%{__make} uninstall-documents PG_CONFIG=%{pginstdir}/bin/pg_config DESTDIR=%{buildroot}
mkdir documents
cp --parents src/README src/*/README documents

%files
%license LICENSE
%doc README.md CHANGELOG.md SECURITY.md doc examples documents/src
%{pginstdir}/lib/%{sname}.so
%{pginstdir}/share/extension/%{sname}.control
%{pginstdir}/share/extension/%{sname}--*.sql

%changelog
* Fri Jan 08 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 3.0.0-1
- Version 3.0 of the extension.

* Fri Jan 08 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 2.0.0-1
- Version 2.0 of the extension.

* Mon Jan 04 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.8.0-1
- Version 1.8 of the extension.

* Mon Jan 04 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.7.0-1
- Version 1.7 of the extension.

* Sat Jan 02 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.6.0-1
- Version 1.6 of the extension.

* Fri Jan 01 2027 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.5.0-1
- Version 1.5 of the extension.

* Thu Dec 31 2026 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.4.0-1
- Version 1.4 of the extension.

* Wed Dec 30 2026 transactional_kafka developers <developers@transactional-kafka.invalid> - 1.3.0-1
- The first version with an RPM spec.
