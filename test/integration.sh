#!/usr/bin/env bash
# `npm run test:integration -- [FILE...]`: the tests with real PostgreSQL, all of them or these files,
# against the one that the product image ships, whatever this machine has.
set -euo pipefail
cd "$(dirname "$0")/.."
bash test/object-stores.sh
# Real servers mostly wait, so that four files share two processors well. The longest are begun first:
# two that wait most, then the others by their size.
waiting=$(ls test/integration/{restore-quiet,contents}.test.ts)
[ $# -gt 0 ] || set -- $waiting $(ls -S test/integration/*.test.ts | grep -vF "$waiting")
# In that container only: most of what a new server costs there is initdb.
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
