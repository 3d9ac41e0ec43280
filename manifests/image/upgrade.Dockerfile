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
# A minor release of the old version can be too new for pg_upgrade. One table is enough to show that.
USER postgres
RUN work=$(mktemp -d) && cd "$work" \
 && old=/usr/lib/postgresql/${PG_PREVIOUS_MAJOR}/bin new=/usr/lib/postgresql/${PG_MAJOR}/bin \
 && versions="from $($old/postgres --version) to $($new/postgres --version)" \
 && $old/initdb --no-sync --data-checksums --locale=C --auth=trust old > /dev/null \
 && $new/initdb --no-sync --data-checksums --locale=C --auth=trust new > /dev/null \
 && echo 'create table tried (id int primary key, note text)' \
    | $old/postgres --single -D old -c exit_on_error=on postgres > /dev/null \
 && if $new/pg_upgrade --link --no-sync -b $old -d old -D new > log 2>&1; then \
      echo "A test upgrade $versions succeeded."; \
    else \
      tail -n 5 log; grep -rhs 'error: ' new/pg_upgrade_output.d; \
      echo "A test upgrade $versions failed. Use minor releases of the same date."; exit 1; \
    fi \
 && cd / && rm -r "$work"
USER root
