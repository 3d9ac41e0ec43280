#!/usr/bin/env bash
# `run.sh PROGRAM [ARGUMENT...]` runs a test program in the product image, with PostgreSQL 17 and 18.
set -euo pipefail
cd "$(dirname "$0")/../../.."
if [ -z "${PGSWARM_LIFE_HERE:-}" ]; then
  bash test/version-programs.sh 17 18
  [ -n "${PGSWARM_DIST:-}" ] || npm run --silent build
  export PGSWARM_LIFE_HERE=1
  exec npm run --silent lab -- run -- bash test/life/major-upgrade/run.sh "$@"
fi
export PGSWARM_PG_ROOT=$PWD/.build/postgresql
export PATH=$PGSWARM_PG_ROOT/17/bin:$PATH
exec node --require ./test/support/typescript.cjs "$@"
