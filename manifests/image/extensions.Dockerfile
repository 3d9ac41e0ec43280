# Installs the packages for `pgswarm image build --extensions`. This file is inserted before
# program.Dockerfile. A distribution keeps an extension at one version, so PGDG is preferred.
ARG EXTENSION_PACKAGES
RUN export DEBIAN_FRONTEND=noninteractive \
 && if ! grep -rqs apt.postgresql.org /etc/apt/sources.list /etc/apt/sources.list.d; then \
      /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y || true; \
    fi \
 && { apt-get update || true; } \
 && { ls /var/lib/apt/lists/*postgresql.org*Packages* > /dev/null 2>&1 \
      || echo "warning: PGDG is unavailable, and the distribution's extensions may be outdated."; } \
 && apt-get install -y --no-install-recommends ${EXTENSION_PACKAGES} \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
