# The goals for tests, benchmarks and packages.  The Makefile includes this file, and "make help" prints this list.

## Build and try
##   make install            builds and installs the extension, for the PostgreSQL of PG_CONFIG
##   make deb                Debian packages, in build/deb
##   make dist               the archive of the last commit, for PGXN and for rpm/transactional_kafka.spec, in
##                           build/dist
##   make site               the manual as a web site with navigation and search, in build/site/html
##   make demo               shows what the extension does, on servers of its own
##   make demo-relay         shows a relay that stores no rows: it loses its disk, and its source is migrated under load
##
## Everyday tests
##   make quick              the fastest and most telling tests, in two minutes
##   make check              one telling test for each promise, in seven minutes; installs what is missing (Debian)
##   make check-more         all other tests at their short sizes, in about 40 minutes
##   make unit               the unit tests of the pure parts only
##   make test_oversize      one unit test; those that need a Kafka broker run by "test/check unit NAME"
##   make lint               clang-tidy (briefly; in depth in "make check-all"), the layout of C files, shellcheck,
##                           perlcritic, ruff and mypy
##   make indent             lays the C files out as pgindent does, except for those of test/lists/unlinted
##
## Longer tests
##   make check-all          both, with full sizes, permutations, soak and fuzz runs, fresh seeds and lint
##   make cassert            all tests on a PostgreSQL with assertions, which it builds from Debian's source package;
##                           CASSERT=18 chooses that version
##   make simulate           the checkpoint protocol simulated, optimized: TK_SEEDS=1000000 make simulate
##   make chaos              faults in random order for half an hour; "make check-all" has a few
##   make scenarios          10,000 random schemas and migrations, without and with auto_repair (test/generator/README)
##   make relayed-scenarios  2,000 of them in a source that has both a pipeline and a relay, whose records must agree
##   make night              a relay under load for 90 minutes (TK_MINUTES), whose memory and disk must level off
##   make year               a relay under load meets routine work at its source in random order, which must cost no
##                           needless record or read; TK_ROUNDS (4), TK_ROWS (50,000) and TK_EVENTS=repack,upgrade
##   make operated-relay     a relay under load takes over from Debezium, and meets restarts, migrations, a new password
##                           and a failover (with micromamba); TK_ROWS sets the size of its large table (a million)
##   make standby-source     a relay reads a standby under writers, through its restart and promotion (with micromamba)
##   make bounds             the test of large and many at full size (15 minutes, 10 GB of disk); smaller in "make
##                           check-all"
##   make suite              PostgreSQL's own regression tests in a database whose tables are all published, and its
##                           isolation tests also in the source of a relay (15 minutes)
##   make failovers          70 failovers under load, at each step of a checkpoint (15 minutes); CI has two
##   make cluster            three brokers with three replicas restart under load, one by one and all at once (5
##                           minutes)
##
## Other versions, and packages
##   make updates            updates from the binaries of the released versions, which it builds from git's history;
##                           VERSIONS=2.0 chooses some
##   make matrix             all tests with PostgreSQL 14 to 19 and librdkafka 2.0 to 2.14 (as root, with micromamba;
##                           four hours)
##   make arm64              pg_regress and the unit tests, built for arm64 and run by qemu (on Debian)
##   make unsigned-char      the same without emulation, but with an unsigned "char" as on arm64
##   make old-libcurl        the unit tests of HTTP with the oldest supported libcurl, that of EL9 (with micromamba)
##   make packages           Debian packages built, installed, updated and removed in clean Debians (as root; slow at
##                           first)
##   make container          Dockerfile, both compose files and the manual's commands on Docker or podman, with
##                           stand-ins for the official images (as root)
##   make kubernetes         the Helm chart on a Kubernetes of one node (as root, with micromamba)
##   make chart              writes the chart's alerts and the example for Kubernetes (with micromamba)
##
## With other programs
##   make kerberos           a pipeline that authenticates by Kerberos
##   make patroni            switchovers and failovers by Patroni, under load, also of a relay (10 minutes)
##   make monitoring         Prometheus collects the metrics, and answers every query of the dashboard and the alerts
##   make sinks              Debezium's JDBC sink, Flink, ClickHouse and Spark run by the recipes in examples/, and must
##                           end equal to the source; SINKS=flink chooses some, and TK_SETUP=server or relay one setup
##   make recipes            the manual's other recipes, also the one that needs MirrorMaker
##   make connectors         each configuration in the folder CONNECTORS in Debezium, compared with its generated
##                           pipeline
##   make debezium-1.9       the same comparison with Debezium 1.9, and takeovers from a connector with decoderbufs
##   make frameworks         migrations and test databases of Django and Alembic, and Django's tests and all functions
##                           through PgBouncer (doc/applications.md)
##   make applications       the migrations of Airflow, Wagtail and Synapse, after which topics must equal their tables,
##                           also those of a relay that stores rows, and of one that doesn't (TK_STORE=on or off);
##                           APPLICATIONS=wagtail chooses some
##   make neighbours         the real TimescaleDB, PostGIS, pgvector, pg_repack and pg_partman (see test/setup/install)
##   make citus              the real Citus on three servers; CITUS=DIR builds it from this source tree
##
## Benchmarks
##   make bench              measures the extension beside what PostgreSQL and librdkafka alone can do here
##                           (test/bench/README.md)
##   make bench-short        the same in five minutes, with one round and smaller sizes
##   make peers              measures it beside Debezium and Flink CDC, and a relay beside a bare subscription (an hour)
##   make headline           measures the headline figures and the sizing table, also beside the last release (an hour)
##   make figures            writes the last results of these into the pages and charts that show them
##
## Generated files
##   make schema             writes the JSON Schema of a relay's file, and the help of kafka-relay in doc/command.md
##   make stored-records     writes test/t/upgrade/records anew, with the binaries of 1.1 to 1.3 and 1.5 to 2.0;
##                           VERSIONS=1.3 chooses some
##   make times              keeps the times of the last run in test/lists/times, by which the TAP files are ordered

# These stand on their own, without PGXS: check and demo work before PostgreSQL is installed, and PGXS has a "check"
# of its own.
ONE_TEST = $(patsubst test/unit/%.c,%,$(wildcard test/unit/test_*.c))
OWN_GOALS = check check-more check-all times quick lint cassert updates stored-records demo deb dist bench bounds \
	matrix packages suite failovers cluster kerberos patroni monitoring recipes chaos scenarios unit unit-programs \
	simulate indent bench-short peers headline figures connectors frameworks applications neighbours citus \
	debezium-1.9 kubernetes chart \
	container demo-relay old-libcurl relayed-scenarios operated-relay standby-source sinks night year schema site help \
	arm64 unsigned-char $(ONE_TEST)
ifneq ($(filter $(OWN_GOALS),$(MAKECMDGOALS)),)

.PHONY: $(MAKECMDGOALS)

help:
	@sed -n 's/^## \{0,1\}//p' test/run/goals.mk

check:
	@test/check main

check-more:
	@test/check more

check-all:
	@TK_LINT=1 test/check all

times:
	@rows=$$(grep -hv '^#' build/times test/lists/times | awk '!seen[$$3]++' | sort -rn) && \
		printf '%s\n' '# Wall and CPU seconds of the TAP files, written by "make times" for test/run/tap' "$$rows" \
			>test/lists/times

quick:
	@test/check quick

lint:
	@test/setup/install lint && test/style/lint

cassert:
	@test/run/cassert all

updates:
	@test/run/releases check $(VERSIONS)

stored-records:
	@test/run/releases store $(VERSIONS)

schema:
	@test/setup/install
	@docker/generate_schema.py
	@docker/generate_command_page.py

site:
	@test/style/site

demo:
	@test/demo/server

demo-relay:
	@test/demo/relay

deb:
	@test/packages/deb

dist: NAME = transactional_kafka-$(shell git show HEAD:./META.json | sed -n 's/^   "version": "\(.*\)",$$/\1/p')
dist:
	@mkdir -p build/dist
	git archive --format=zip --prefix=$(NAME)/ --output=build/dist/$(NAME).zip HEAD

bounds:
	@TK_SCALE=1 TK_TEST_LIMIT=900 test/check tap limits/bounds.pl

matrix:
	@test/setup/install check && test/run/matrix

arm64 unsigned-char:
	@test/run/matrix $@

old-libcurl:
	@test/run/old_libcurl

packages:
	@test/packages/run

container:
	@test/container/run

kubernetes:
	@test/container/run chart kubernetes

chart:
	@test/setup/install kubernetes && charts/generate

suite:
	@TK_SUITE=1 TK_TEST_LIMIT=3600 test/check tap ddl/regression_suite.pl ddl/unchanged_suites.pl \
		managed/relayed_isolation.pl

failovers:
	@TK_FAILOVERS=$(or $(TK_FAILOVERS),70) TK_TEST_LIMIT=3600 test/check tap failover/failover_steps.pl

cluster:
	@TK_CLUSTER=1 TK_TEST_LIMIT=1800 test/check tap brokers/replicated_cluster.pl

kerberos:
	@test/setup/install kerberos && TK_KERBEROS=1 test/check tap login/locked_kerberos.pl

patroni:
	@test/setup/install patroni && TK_PATRONI=1 TK_TEST_LIMIT=3000 test/check tap failover/patroni.pl \
		manual/patroni_steps.pl managed/relay_patroni.pl managed/relay_promoted.pl

monitoring:
	@test/setup/install monitoring && TK_MONITORING=1 test/check tap monitoring/prometheus.pl \
		managed/relay_container_watched.pl

recipes:
	@test/setup/install recipes && TK_MIRROR=1 test/check tap manual/recipes.pl manual/mirror_maker.pl

sinks: SINKS ?= jdbc flink clickhouse spark
sinks:
	@test/setup/install sinks $(SINKS)
	@TK_JOBS=$(or $(TK_JOBS),2) test/check all tap $(foreach sink,$(SINKS),$(wildcard test/t/sinks/$(sink)*.pl))

connectors:
	@test/run/connectors '$(or $(CONNECTORS),test/programs/oracle/connectors)'

debezium-1.9:
	@test/setup/install debezium-1.9 && test/programs/oracle/1.9/plugins
	@TK_DEBEZIUM_1=1 test/check tap debezium/connectors.pl debezium/property_names.pl \
		debezium/takeover_decoderbufs.pl

frameworks:
	@test/setup/install frameworks && TK_FRAMEWORKS=1 test/check tap neighbours/frameworks.pl neighbours/pgbouncer.pl

applications: APPLICATIONS ?= airflow wagtail synapse
applications:
	@test/setup/install applications $(APPLICATIONS)
	@for store in $(or $(TK_STORE),on off); do \
		TK_STORE=$$store TK_APPLICATIONS=1 TK_TEST_LIMIT=1800 test/check tap $(APPLICATIONS:%=neighbours/%.pl) || exit; \
	done

neighbours: export TK_NEIGHBOURS = $(or $(NEIGHBOURS),build/neighbours)
neighbours:
	@test/setup/install neighbours
	@test/check tap $(patsubst %,neighbours/%.pl,timescaledb postgis contained_postgis pgvector pg_repack pg_partman)

citus: export TK_NEIGHBOURS = $(or $(NEIGHBOURS),build/neighbours)
citus:
	@test/setup/install citus '$(CITUS)' && TK_CITUS=1 test/check tap neighbours/citus.pl

chaos:
	@TK_FAULTS=$(or $(TK_FAULTS),800) TK_TEST_LIMIT=7200 test/check tap protocol/chaos.pl

scenarios:
	@TK_SEEDS=$(or $(TK_SEEDS),10000) TK_SERVERS=$(or $(TK_SERVERS),3) TK_TEST_LIMIT=7200 test/check tap ddl/scenarios.pl

relayed-scenarios:
	@TK_SEEDS=$(or $(TK_SEEDS),2000) TK_SERVERS=$(or $(TK_SERVERS),3) TK_TEST_LIMIT=7200 \
		test/check tap managed/relayed_scenarios.pl

night:
	@TK_MINUTES=$(or $(TK_MINUTES),90) TK_TEST_LIMIT=86400 test/check tap managed/relay_night.pl

year:
	@TK_ROUNDS=$(or $(TK_ROUNDS),4) TK_ROWS=$(or $(TK_ROWS),50000) TK_TEST_LIMIT=7200 \
		test/check all tap managed/relay_year.pl

operated-relay:
	@TK_ROWS=$${TK_ROWS:-1000000} TK_TEST_LIMIT=7200 PG_TEST_TIMEOUT_DEFAULT=1800 PGCTLTIMEOUT=600 \
		test/run/newer_source managed/relay_operated.pl

standby-source:
	@test/run/newer_source managed/relay_standby_source.pl managed/relay_publication.pl

bench:
	@test/setup/install bench && test/bench/run

bench-short:
	@test/setup/install bench && test/bench/run --short

peers:
	@test/setup/install peers && test/bench/run peers peers_latency peers_pgbench relay relay_bound relay_stream && \
		test/bench/run --rounds 1 relay_copy relay_unstored relay_reads relay_tables relay_keyless relay_partitions \
			relay_memory

headline:
	@test/setup/install peers && test/bench/run peers peers_pgbench latency distance relay relay_bound cpu && \
		test/bench/run --rounds 7 release

figures:
	@test/bench/publish

indent:
	@test/style/indent $$(ls $(C_FILES) $(H_FILES) test/unit/*.[ch] test/bench/*.c test/t/tools/*.c | \
		grep -vxFf test/lists/unlinted)

# Unit tests: the files that know no server, with the sanitizers.  Each program prints "N passed, N failed" last.
UNIT = build/unit
SIM = build/unit/protocol_planted
PROTOCOL = $(shell grep -l '^#include "protocol/outside.h"' src/protocol/*.c)
PURE = $(filter-out $(PROTOCOL) $(shell grep -l '^#include "postgres.h"' $(C_FILES)),$(C_FILES))
PURE_OBJS = $(PURE:src/%.c=$(UNIT)/%.o)
UNIT_TESTS = $(patsubst test/unit/%.c,$(UNIT)/%,$(sort $(wildcard test/unit/test_*.c)))
# Compiling takes longer than running, and twice as long with -g -O1. The sanitizers' reports need only -g1.
UNIT_CFLAGS = -std=$(C_STANDARD) -pipe -g1 -Og -fsanitize=address,undefined -fno-sanitize-recover=undefined \
	-fno-omit-frame-pointer $(WARNINGS) -Werror -Wdeclaration-after-statement -DTK_UNIT_TEST -Isrc $(LIBRARIES_CFLAGS) \
	$(UNIT_COPT)
# gold links in a third of the time.
UNIT_LDFLAGS := -fsanitize=address,undefined $(if $(shell command -v ld.gold),-fuse-ld=gold) $(UNIT_COPT)
LINKED_TESTS = $(filter-out $(UNIT)/test_protocol,$(UNIT_TESTS))

unit: $(UNIT_TESTS)
	@for t in $(UNIT_TESTS); do echo "# $$t"; $$t || failed=1; done; [ -z "$$failed" ]

unit-programs: $(addprefix $(UNIT)/,$(or $(UNIT_PROGRAMS),$(ONE_TEST)))

$(ONE_TEST): %: $(UNIT)/%
	@$<

# The same program without the sanitizers: 100,000 seeds a minute and more
simulate: build/simulate
	@build/simulate

# The simulation runs the protocol's own files, with a world of its own below them (protocol/outside.h) and with switches
# for the mistakes that it must find (test/unit/plant).
SIMULATED_AS_IS = src/protocol/checkpoint.c src/protocol/recovery.c src/records/buffer.c \
	src/pipelines/snapshot_rules.c
SIMULATED = test/unit/test_protocol.c $(patsubst src/protocol/%,$(SIM)/%,$(PROTOCOL)) $(SIMULATED_AS_IS)
SIMULATION_CFLAGS = -DTK_FAILPOINTS -Itest/unit -Wno-missing-field-initializers

$(SIM)/planted: test/unit/plant test/unit/mistakes.patch $(PROTOCOL)
	@mkdir -p $(SIM)
	test/unit/plant $(SIM)
	@touch $@

build/simulate: $(SIM)/planted $(SIMULATED_AS_IS) $(wildcard test/unit/*.[ch]) $(H_FILES)
	$(CC) -std=$(C_STANDARD) -g -O2 $(WARNINGS) -Werror -Isrc $(SIMULATION_CFLAGS) -o $@ $(SIMULATED)

$(UNIT)/test_protocol: $(SIM)/planted $(SIMULATED_AS_IS) $(wildcard test/unit/*.[ch]) $(H_FILES)
	$(CC) $(UNIT_CFLAGS) $(SIMULATION_CFLAGS) $(UNIT_LDFLAGS) -o $@ $(SIMULATED)

$(LINKED_TESTS): %: %.o $(UNIT)/pure.a
	$(CC) $(UNIT_LDFLAGS) -o $@ $< $(UNIT)/pure.a $(LIBRARIES) -lpthread -lm

$(LINKED_TESTS:=.o): $(UNIT)/%.o: test/unit/%.c
	@mkdir -p $(@D)
	$(CC) $(UNIT_CFLAGS) -O0 -Itest/unit -MMD -MP -c -o $@ $<

# From an archive, a program gets only the objects that it needs.
$(UNIT)/pure.a: $(PURE_OBJS)
	@rm -f $@
	$(AR) qcs $@ $^

$(PURE_OBJS): $(UNIT)/%.o: src/%.c
	@mkdir -p $(@D)
	$(CC) $(UNIT_CFLAGS) -MMD -MP -c -o $@ $<

-include $(wildcard $(UNIT)/*.d $(PURE_OBJS:.o=.d))

# Other goals beside ours, as in "make clean check"
ifneq ($(filter-out $(OWN_GOALS),$(MAKECMDGOALS)),)
$(filter-out $(OWN_GOALS),$(MAKECMDGOALS)):
	$(MAKE) $@
endif

endif
