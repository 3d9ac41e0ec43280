#!/usr/bin/env bash
# `npm run test:integration -- [FILE...]` runs all integration tests, or only the given files. They
# use the PostgreSQL in the product image, regardless of what is installed locally.
set -euo pipefail
cd "$(dirname "$0")/.."
bash test/object-stores.sh
bash test/empty-disk.sh > /dev/null
# The tests mostly wait, so four files can share two CPUs. The slowest files start first: the two
# that wait longest, then the rest by size.
waiting=$(ls test/integration/{restore-idle,contents}.test.ts)
[ $# -gt 0 ] || set -- $waiting $(ls -S test/integration/*.test.ts | grep -vF "$waiting")
# Replace initdb inside the test container, because it dominates the cost of creating a server.
copying='
  for bin in /usr/lib/postgresql/*/bin; do
    mv "$bin/initdb" "$bin/initdb.postgresql"
    install -m 755 test/integration/support/initdb.cjs "$bin/initdb"
  done
  exec "$@"'
exec npm run --silent lab -- run -- bash -c "$copying" bash node_modules/.bin/mocha --no-config --extension ts --exit \
  --parallel --jobs "${PGSWARM_TEST_JOBS:-4}" \
  --forbid-only --timeout 120000 --require ./test/support/typescript.cjs \
  --reporter test/support/reporter.cjs "$@"
