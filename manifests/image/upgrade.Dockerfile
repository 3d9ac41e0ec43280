# Installs a second PostgreSQL version for `pgswarm image build --upgrade-from`. This file is
# inserted before program.Dockerfile.
ARG PG_PREVIOUS_MAJOR
ARG PREVIOUS_PACKAGES
ENV PG_PREVIOUS_MAJOR=${PG_PREVIOUS_MAJOR}
RUN export DEBIAN_FRONTEND=noninteractive \
 && mkdir -p /etc/postgresql-common \
 && echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
 && { apt-get update || true; } \
 && if ! apt-cache show postgresql-${PG_PREVIOUS_MAJOR} > /dev/null 2>&1; then \
      /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y; \
    fi \
 && apt-get install -y --no-install-recommends ${PREVIOUS_PACKAGES} \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
