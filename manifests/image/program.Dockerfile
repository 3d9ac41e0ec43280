# Installs pgswarm for the operator, the instance managers and the CLI. The preceding instructions
# provide PostgreSQL, Node and the postgres user. `pgswarm image build` prepares the build context.
RUN install -d -m 0700 -o postgres -g postgres \
      /var/lib/pgswarm /var/lib/pgswarm/data /var/lib/pgswarm/archive /run/pgswarm
# Lets the entrypoint move /run/pgswarm to memory. Before runc 1.1.8, a tmpfs that is mounted there
# takes the mode of the directory.
RUN chgrp postgres /run && chmod 1775 /run && chmod 1777 /run/pgswarm

ENV PATH=/usr/lib/postgresql/${PG_MAJOR}/bin:/usr/local/bin:/usr/bin:/bin \
    LANG=C.UTF-8 \
    NODE_ENV=production

# Files that rarely change are copied first, so that a code change rebuilds only the last layers.
COPY entrypoint.sh /usr/local/bin/pgswarm-entrypoint
COPY wal-command.sh /usr/local/bin/pgswarm-wal
# Limit V8's young generation, the growth of its heap and the number of malloc arenas. These
# processes are long-lived, hold little data, and share their memory budget with PostgreSQL.
RUN printf '#!/bin/sh\nMALLOC_ARENA_MAX=2 exec node --max-semi-space-size=1 --heap-growing-percent=20 --always-sparkplug /opt/pgswarm/dist/main.js "$@"\n' \
      > /usr/local/bin/pgswarm \
 && chmod 0755 /usr/local/bin/pgswarm /usr/local/bin/pgswarm-entrypoint /usr/local/bin/pgswarm-wal
COPY node_modules /opt/pgswarm/node_modules
COPY package.json /opt/pgswarm/
COPY crds /opt/pgswarm/crds
COPY manifests /opt/pgswarm/manifests
COPY src/page /opt/pgswarm/src/page
COPY docs/runbooks /opt/pgswarm/docs/runbooks
COPY dist /opt/pgswarm/dist

USER postgres
WORKDIR /opt/pgswarm
ENTRYPOINT ["tini", "--", "/usr/local/bin/pgswarm-entrypoint"]
