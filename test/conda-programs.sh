#!/usr/bin/env bash
# Installs PostgreSQL 17 and 18 into .build/postgresql, for the major upgrade tests. A Debian release
# has only one version, so both come from conda-forge. pg_upgrade 18.6 fails with PostgreSQL 17.12.
set -euo pipefail
cd "$(dirname "$0")/.."
for release in 17.10 18.6; do
  prefix=$PWD/.build/postgresql/${release%.*}
  [ -x "$prefix/bin/pg_upgrade" ] ||
    micromamba create -y -q -p "$prefix" -c conda-forge "postgresql=$release" > /dev/null
done
