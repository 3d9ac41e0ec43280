#!/usr/bin/env bash
# `run.sh SUITE [NAME...]` installs the dependencies if necessary, and runs test/runner.
set -euo pipefail
cd "$(dirname "$0")/.."
bash test/bootstrap.sh
exec node --require ./test/support/typescript.cjs test/runner/main.ts "$@"
