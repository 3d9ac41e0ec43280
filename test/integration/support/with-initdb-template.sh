#!/usr/bin/env bash
# Runs a command in a test container after replacing initdb with initdb.cjs, because initdb
# dominates the cost of creating a server.
set -euo pipefail
for bin in /usr/lib/postgresql/*/bin; do
  mv "$bin/initdb" "$bin/initdb.postgresql"
  install -m 755 test/integration/support/initdb.cjs "$bin/initdb"
done
exec "$@"
