#!/usr/bin/env bash
# `run.sh SUITE [NAME...]` installs the dependencies if necessary, and runs test/runner.
set -euo pipefail
cd "$(dirname "$0")/.."

refuse() {
  echo "The tests with real PostgreSQL and Swarms need root and Docker Engine, but $1." >&2
  echo 'Use "npm run check" to run the checks and the unit tests, which need neither.' >&2
  exit 2
}
if [ "$1" != check ] && [[ ! " $* " =~ \ --(list|pending)\  ]]; then
  [ "$(id -u)" = 0 ] || refuse 'you are not root'
  # The lab installs Docker on Debian and Ubuntu.
  command -v docker > /dev/null || command -v apt-get > /dev/null || refuse 'Docker is not installed'
fi

bash test/bootstrap.sh
exec node --require ./test/support/typescript.cjs test/runner/main.ts "$@"
