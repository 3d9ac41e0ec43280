#!/usr/bin/env bash
# `npm run life:major-upgrade -- [SCENARIO...]` runs major upgrades on a local cluster. A Debian
# release has only one PostgreSQL version, so both versions come from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/../../.."
root=$PWD/.build/postgresql
if [ -z "${PGSWARM_LIFE_HERE:-}" ]; then
  for release in 17.10 18.6; do
    [ -x "$root/${release%.*}/bin/pg_upgrade" ] ||
      micromamba create -y -q -p "$root/${release%.*}" -c conda-forge "postgresql=$release" > /dev/null
  done
  [ -n "${PGSWARM_DIST:-}" ] || npm run --silent build
  export PGSWARM_LIFE_HERE=1
  exec npm run --silent lab -- run -- bash test/life/major-upgrade/run.sh "$@"
fi
export PGSWARM_PG_ROOT=$root PATH=$root/17/bin:$PATH
exec node --require ./test/support/typescript.cjs test/life/major-upgrade/main.ts "$@"
