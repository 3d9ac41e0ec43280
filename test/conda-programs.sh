#!/usr/bin/env bash
# `conda-programs.sh NAME...` installs PostgreSQL versions or Node.js into .build/postgresql/NAME.
# They come from conda-forge, because a Debian release has only one version of each.
set -euo pipefail
cd "$(dirname "$0")/.."
# pg_upgrade 18.6 fails with PostgreSQL 17.12.
declare -A packages=([15]=postgresql=15 [17]=postgresql=17.10 [18]=postgresql=18.6 [node]=nodejs=24)
for name; do
  prefix=$PWD/.build/postgresql/$name
  [ -x "$prefix/bin/postgres" ] || [ -x "$prefix/bin/node" ] ||
    micromamba create -y -q -p "$prefix" -c conda-forge "${packages[$name]}" > /dev/null
done
