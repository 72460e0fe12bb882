# An extension image for CloudNativePG (PostgreSQL 18 and later). doc/installing.md tells how it is built and used.

# the PostgreSQL image of the cluster
ARG BASE
FROM $BASE AS builder

ARG PG_MAJOR=18
ARG EXT_VERSION=3.0.0-1

USER 0

# The package comes from the build context or, if it isn't there, from the base image's apt repositories. The hold
# makes apt refuse a package that was built for a later minor release than the cluster has.
COPY . /build/
RUN dpkg-query -W -f '${Package}\n' | sort >/build/before && \
    package=postgresql-${PG_MAJOR}-transactional-kafka && \
    file=$(find /build -name "${package}_${EXT_VERSION}_$(dpkg --print-architecture).deb") && \
    apt-mark hold "postgresql-${PG_MAJOR}" && \
    apt-get update && \
    apt-get install -y --no-install-recommends "${file:-$package=$EXT_VERSION}"

# The libraries that the base image lacks, as librdkafka, and all licences
RUN mkdir -p /system /licenses && \
    dpkg-query -W -f '${Package}\n' | sort | comm -13 /build/before - | while read -r package; do \
      mkdir "/licenses/$package" && \
      cp "/usr/share/doc/$package/copyright" "/licenses/$package/" && \
      case $package in \
        postgresql-*) ;; \
        *) dpkg -L "$package" | grep -E '/lib[^/]*\.so[^/]*$' | xargs -r cp -d -t /system ;; \
      esac || exit 1; \
    done

FROM scratch
ARG PG_MAJOR=18

COPY --from=builder /licenses/ /licenses/
COPY --from=builder /system/ /system/
COPY --from=builder /usr/lib/postgresql/${PG_MAJOR}/lib/transactional_kafka.so /lib/
COPY --from=builder /usr/share/postgresql/${PG_MAJOR}/extension/transactional_kafka* /share/extension/

USER 65532:65532
