# Installs PostgreSQL and the tools that pgswarm needs on Debian, and Node if the base image lacks
# it. latest.Dockerfile and program.Dockerfile are appended to this file.
ARG BASE=debian:trixie-slim
FROM ${BASE}

ARG PG_MAJOR=17
ENV PG_MAJOR=${PG_MAJOR}

# Create the user before installing packages, so that its IDs are the same in every release. They
# must not change, because volumes outlive the image.
RUN groupadd --system --gid 999 postgres \
 && useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres

# The following files are excluded from this image and from derived images:
# - LLVM and the files that depend on it (170 MB). PostgreSQL finds no JIT provider and runs queries
#   without JIT compilation, as with `jit = off`.
# - Documentation and translations, because users and programs expect the logs in English.
# Perl and the locale sources are kept so that derived images can add extensions and locales. The
# available collations are C.UTF-8, ICU, and en_US.UTF-8 for adopted databases.
# Since Debian 13, time zone names such as US/Eastern and Asia/Calcutta are in tzdata-legacy.
# Each Debian release ships one PostgreSQL version. Other versions come from the PGDG repository.
RUN export DEBIAN_FRONTEND=noninteractive \
 && mkdir -p /etc/postgresql-common /etc/dpkg/dpkg.cfg.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.conf \
 && printf 'path-exclude=%s\n' \
      '/usr/lib/*/libLLVM*' '/usr/lib/*/libz3.so*' '/usr/lib/llvm-*' \
      '/usr/lib/postgresql/*/lib/llvmjit*' '/usr/lib/postgresql/*/lib/bitcode/*' \
      '/usr/share/doc/*' '/usr/share/man/*' '/usr/share/info/*' '/usr/share/locale/*' \
      > /etc/dpkg/dpkg.cfg.d/pgswarm \
 && apt-get update \
 && if ! apt-cache show postgresql-${PG_MAJOR} > /dev/null 2>&1; then \
      apt-get install -y --no-install-recommends postgresql-common ca-certificates \
      && /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y; \
    fi \
 && apt-get install -y --no-install-recommends \
      postgresql-${PG_MAJOR} postgresql-client-${PG_MAJOR} tini socat pgbouncer haproxy zstd lz4 \
      git openssh-client ca-certificates $(command -v node > /dev/null || echo nodejs) \
      $(apt-cache pkgnames tzdata-legacy) \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old /var/cache/ldconfig/* /var/log/*.log \
      /usr/share/node_modules/corepack /etc/postgresql/*
