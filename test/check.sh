#!/usr/bin/env bash
# `npm run check` checks formatting, lint rules and types, and runs the fast tests and a few
# simulations.
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p .build
bin=node_modules/.bin

# Keep temporary files in memory if /dev/shm has enough space and allows execution. The tests crash
# only processes, so they need no durable storage, and a busy disk can stall them for 30 s.
memory=$(mktemp -d -p /dev/shm 2> /dev/null || true)
if [ -n "$memory" ]; then
  trap 'rm -rf "$memory"' EXIT
  free=$(df --output=avail -k "$memory" | tail -n 1)
  printf '#!/bin/sh\n' > "$memory/try" && chmod +x "$memory/try"
  if [ "$free" -gt 2000000 ] && "$memory/try" 2> /dev/null; then export TMPDIR=$memory; fi
fi

# Run these checks concurrently with the fast tests to keep all CPUs busy.
(
  status=0
  $bin/prettier --check --log-level warn --cache --cache-location .build/prettier . || status=1
  $bin/eslint --cache --cache-location .build/eslint --cache-strategy content . || status=1
  exit $status
) > .build/lint.log 2>&1 &
lint=$!
(
  status=0
  $bin/oxlint || status=1
  $bin/tsc -p src/page --incremental --tsBuildInfoFile .build/tsc-page || status=1
  TS_NODE_PROJECT=test/sim/tsconfig.json $bin/mocha --no-config --extension ts --require ./test/support/typescript.cjs test/sim/sim.test.ts || status=1
  exit $status
) > .build/check.log 2>&1 &
rest=$!
status=0
PGSWARM_SUITE=fast $bin/mocha --parallel --jobs "$(nproc)" || status=1
wait $lint || status=1
wait $rest || status=1
cat .build/lint.log .build/check.log
exit $status
