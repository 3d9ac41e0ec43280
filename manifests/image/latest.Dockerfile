# Installs the current PgBouncer, and pgvector and pg_cron for each PostgreSQL version in the image.
# This file is inserted before program.Dockerfile, unless the image is built with `--from`.
#
# Debian's packages can lack security fixes, so PGDG's are preferred. If the repository is added here,
# it is removed again, so that it does not change where derived images get their other packages.
# A new major release can precede the packages of its extensions, so these are optional.
RUN export DEBIAN_FRONTEND=noninteractive added= \
 && if ! grep -rqs apt.postgresql.org /etc/apt/sources.list /etc/apt/sources.list.d; then \
      added='/etc/apt/sources.list.d/pgdg.*'; \
      /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y || true; \
    fi \
 && { apt-get update || true; } \
 && { ls /var/lib/apt/lists/*postgresql.org*Packages* > /dev/null 2>&1 \
      || echo "warning: PGDG is unavailable, and the distribution's packages may lack security fixes."; } \
 && packages=pgbouncer \
 && for major in ${PG_MAJOR} ${PG_PREVIOUS_MAJOR:-}; do \
      for package in postgresql-$major-pgvector postgresql-$major-cron; do \
        if apt-cache pkgnames $package | grep -qx $package; then packages="$packages $package"; \
        else echo "warning: there is no package $package, so the image lacks this extension."; fi; \
      done; \
    done \
 && apt-get install -y --no-install-recommends $packages \
 && apt-get clean \
 && rm -rf $added /var/lib/apt/lists/* /var/cache/debconf/*-old /var/log/*.log \
 && pgbouncer --version
