# Adds Node and the tools that pgswarm needs to an existing PostgreSQL image. The base image must
# use Debian or Ubuntu packages of PostgreSQL, as postgres, pgvector, PostGIS and TimescaleDB HA do.
# program.Dockerfile is appended to this file.
ARG BASE
# Older Debian and Ubuntu releases ship an outdated Node. This build needs only their C library.
FROM node:24-slim AS node

FROM ${BASE}
USER root

ARG PG_MAJOR
ENV PG_MAJOR=${PG_MAJOR}

RUN { command -v apt-get && [ -x /usr/lib/postgresql/${PG_MAJOR}/bin/postgres ]; } > /dev/null \
 || { echo "This image has no PostgreSQL ${PG_MAJOR} from Debian's or Ubuntu's packages: choose one that is not made for Alpine."; exit 1; }

# The postgres user owns the volumes, so it must have the same IDs in every image.
RUN [ "$(id -u postgres):$(id -g postgres)" = 999:999 ] \
 || { groupmod --gid 999 postgres && usermod --uid 999 --gid 999 postgres; }

# Ignore unavailable package repositories, such as that of an old PostgreSQL version. The packages
# installed here do not come from them. Since Debian 13 and Ubuntu 24.04, time zone names such as
# US/Eastern and Asia/Calcutta are in tzdata-legacy.
RUN export DEBIAN_FRONTEND=noninteractive \
 && { apt-get update || true; } \
 && apt-get install -y --no-install-recommends \
      tini socat pgbouncer haproxy zstd lz4 git openssh-client ca-certificates \
      $(apt-cache pkgnames tzdata-legacy) \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*

COPY --from=node /usr/local/bin/node /usr/local/bin/node
RUN node --version

# The instance manager handles the shutdown and health monitoring of PostgreSQL.
STOPSIGNAL SIGTERM
HEALTHCHECK NONE

