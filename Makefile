# transactional_kafka: committed PostgreSQL transactions in Kafka, exactly once and in order
#
#   make, make install    the extension, for the PostgreSQL of $(PG_CONFIG)
#   make help             lists the goals for tests, benchmarks and packages, which are in test/run/goals.mk
#
# FAILPOINTS=1 compiles the fail-points of the tests in; WERROR=1 makes warnings errors.

# The code uses calls that macOS and Windows lack, such as pthread_condattr_setclock(), and reads /proc.
SYSTEM := $(shell uname -s)
BUILDS := $(filter-out clean dist help uninstall uninstall-documents,$(or $(MAKECMDGOALS),all))
ifneq ($(and $(BUILDS),$(filter-out Linux,$(SYSTEM))),)
$(error transactional_kafka supports only Linux, and this is $(SYSTEM). Run it in a container: see doc/installing.md)
endif

MODULE_big = transactional_kafka
EXTENSION = transactional_kafka
VERSION_HERE := $(shell sed -n "s/^default_version = '\(.*\)'/\1/p" transactional_kafka.control)
SCRIPT = sql/scripts/transactional_kafka--
DATA_built = $(SCRIPT)$(VERSION_HERE).sql $(patsubst sql/migrations/%,$(SCRIPT)%,$(wildcard sql/migrations/*--*.sql))
C_FILES := $(sort $(wildcard src/*.c src/*/*.c src/*/*/*.c))
H_FILES := $(wildcard src/*.h src/*/*.h src/*/*/*.h)
OBJS = $(C_FILES:.c=.o)
PGFILEDESC = "transactional_kafka - committed transactions in Kafka, exactly once"
DOCS := $(filter-out %.md,$(wildcard doc/*))
PAGES := $(wildcard doc/*.md README.md CHANGELOG.md SECURITY.md)
LINKED_FILES := $(wildcard LICENSE examples/*.* examples/*/*.* src/README src/*/README test/bench/README.md)
EXTRA_CLEAN = $(OBJS:.o=.d) src/relay/source.inc $(QUERIES)
REGRESS = $(patsubst sql/%.sql,%,$(sort $(wildcard sql/*.sql)))

PG_CONFIG ?= pg_config
RDKAFKA_LIBS := $(or $(shell pkg-config --libs rdkafka 2>/dev/null),-lrdkafka)
RDKAFKA_CFLAGS := $(shell pkg-config --cflags rdkafka 2>/dev/null)
OPENSSL_LIBS := $(or $(shell pkg-config --libs openssl 2>/dev/null),-lssl -lcrypto)
OPENSSL_CFLAGS := $(shell pkg-config --cflags openssl 2>/dev/null)
CURL_LIBS := $(or $(shell pkg-config --libs libcurl 2>/dev/null),-lcurl)
CURL_CFLAGS := $(shell pkg-config --cflags libcurl 2>/dev/null)
CJSON_LIBS := $(or $(shell pkg-config --libs libcjson 2>/dev/null),-lcjson)

LIBRARIES = $(RDKAFKA_LIBS) $(OPENSSL_LIBS) $(CURL_LIBS) $(CJSON_LIBS)
LIBRARIES_CFLAGS = $(RDKAFKA_CFLAGS) $(OPENSSL_CFLAGS) $(CURL_CFLAGS)

# -Bsymbolic: calls between our files don't go through the linker's table, as with the hidden symbols of version 16
SHLIB_LINK = $(LIBRARIES) $(libpq) $(if $(filter linux,$(PORTNAME)),$(BIND_LOCALLY))
BIND_LOCALLY = -Wl,-Bsymbolic
# A distribution's package is built by that distribution's compiler, which may know C23 only as gnu2x.
C_STANDARD ?= gnu23
# -Wno-unused-parameter: callbacks have the parameters that PostgreSQL and librdkafka give them
WARNINGS = -Wall -Wextra -Wno-unused-parameter $(if $(WERROR),-Werror)
# -isystem: warnings are about our code, not about PostgreSQL's headers
PG_CPPFLAGS = -I$(srcdir)/src -isystem $(shell $(PG_CONFIG) --includedir-server) -isystem $(includedir) \
	$(LIBRARIES_CFLAGS) $(if $(FAILPOINTS),-DTK_FAILPOINTS)
# -MMD: PGXS looks at no headers
PG_CFLAGS = -std=$(C_STANDARD) $(WARNINGS) -MMD -MP
# no bitcode for the JIT: nothing here is called per row of a query
override with_llvm = no

# The goals of test/run/goals.mk run without PGXS.  The extension also builds without test/, as in the Dockerfile.
include $(wildcard test/run/goals.mk)
ifeq ($(filter $(OWN_GOALS),$(MAKECMDGOALS)),)

# $(call require,PACKAGE,VERSION,VARIABLE): stops the build if pkg-config has found an older version, unless the command
# line has replaced the variable with its flags.
is_older = $(shell pkg-config --exists '$1 < $2' 2>/dev/null && echo yes)
require = $(if $(and $(BUILDS),$(filter file,$(origin $3)),$(call is_older,$1,$2)), \
	$(error transactional_kafka needs $1 $2 or later, but pkg-config finds $(shell pkg-config --modversion $1). \
	See "Supported systems" in doc/installing.md))
$(call require,rdkafka,2.0.2,RDKAFKA_LIBS)
$(call require,libcurl,7.76,CURL_LIBS)

PGXS := $(shell $(PG_CONFIG) --pgxs 2>/dev/null)
ifeq ($(wildcard $(PGXS)),)
$(error PostgreSQL's build files are missing: install postgresql-server-dev-NN, run test/setup/install, \
	or set PG_CONFIG)
endif
include $(PGXS)
# All extensions share PGXS's own choice, and others may have a reference.md too.
docmoduledir = transactional_kafka

# The files of doc/ are installed beside the README, so the links between the two levels are rewritten.
# An older version may have left pages that no longer exist.  The folder is named in full, because a shared one, which
# the command line may give as docmoduledir, must not be removed.
install: install-documents
.PHONY: install-documents
install-documents: TARGET = $(DESTDIR)$(docdir)/$(docmoduledir)
install-documents:
	rm -rf '$(DESTDIR)$(docdir)/transactional_kafka'
	$(MKDIR_P) '$(TARGET)' $(foreach folder,$(sort $(dir $(LINKED_FILES))),'$(TARGET)/$(folder)')
	for file in $(LINKED_FILES); do $(INSTALL_DATA) $$file '$(TARGET)'/$$file || exit; done
	for page in $(PAGES); do \
		sed -e 's|](\.\./|](|g' -e 's|](doc/|](|g' $$page >'$(TARGET)'/$${page#doc/} && \
		chmod $(INSTALL_DATA_MODE) '$(TARGET)'/$${page#doc/} || exit; \
	done

# PGXS looks for the documents in a subfolder "doc", where it hasn't installed them.
uninstall: uninstall-documents
.PHONY: uninstall-documents
uninstall-documents:
	rm -rf '$(DESTDIR)$(docdir)/$(docmoduledir)'

# Today's schema is written once.  The install script has all of it.  An update script has the changes of tables and
# rows, and the last one also replaces the functions and views.  A view follows the functions and views that it reads.
TABLES = $(patsubst %,sql/schema/tables/%.sql,pipelines progress snapshots topics ddl warnings produce relay relay_reads)
ROUTINES = $(patsubst %,sql/schema/routines/%.sql,\
		triggers pipelines tables states checkpoints snapshots repairs metrics produce patterns relay relay_internal \
		failover old_defaults former_routines) $(sort $(wildcard src/relay/receiver/*.sql))
OR_REPLACE = /^CREATE (FUNCTION|PROCEDURE|VIEW) / { sub("CREATE", "& OR REPLACE") }
join_files = $(MKDIR_P) $(@D) && awk 'FNR == 1 && NR > 1 { print "" } $1 1' $(filter %.sql,$^) >$@

$(SCRIPT)$(VERSION_HERE).sql: sql/schema/begin.sql $(TABLES) $(ROUTINES) sql/schema/install.sql \
		sql/schema/privileges.sql Makefile
	$(join_files)
$(SCRIPT)%--$(VERSION_HERE).sql: sql/schema/begin.sql sql/migrations/%--$(VERSION_HERE).sql $(ROUTINES) \
		sql/schema/privileges.sql sql/migrations/finish.sql Makefile
	$(call join_files,$(OR_REPLACE))
$(SCRIPT)%.sql: sql/schema/begin.sql sql/migrations/%.sql Makefile
	$(join_files)

# The library has the script that a relay runs at its source, as a string for each line.
src/relay/source.o: src/relay/source.inc
src/relay/source.inc: $(patsubst %,src/relay/at_source/%.sql,\
		settings formulas schema messages types publishing identities siblings tables survey former commands \
		retention excluded triggers notes rights)
	sed -e 's/[\\"?]/\\&/g' -e 's/.*/"&\\n",/' $^ >$@

# Each plain query that a relay sends to its source becomes one string, without its comment lines.
QUERIES = $(patsubst %.sql,%.inc,$(wildcard src/relay/queries/*.sql))
src/relay/queries/%.inc: src/relay/queries/%.sql
	sed -e '/^\s*--/d' -e 's/[\\"?]/\\&/g' -e 's/.*/"&\\n"/' $< >$@
$(filter src/relay/%,$(OBJS)): | $(QUERIES)

$(OBJS): Makefile
-include $(OBJS:.o=.d)

endif
