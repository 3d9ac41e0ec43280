#!/usr/bin/env bash
# `npm run test:versions -- [FILE...]` runs the integration tests on the oldest and the newest
# supported PostgreSQL version.
set -euo pipefail
cd "$(dirname "$0")/.."
status=0
for version in ${PGSWARM_TEST_VERSIONS:-15 18}; do
  image=$(npm run --silent lab -- image --program dist --postgres "$version")
  PGSWARM_IMAGE=$image PGSWARM_SUITE=integration-pg$version bash test/integration.sh "$@" || status=1
done
exit "$status"
