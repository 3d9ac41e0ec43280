#!/bin/sh
# Runs `pgswarm image build` with these arguments on a machine that has only Docker. The program is
# compiled in a temporary container, from a copy of this source tree.
set -eu

socket=/var/run/docker.sock
case ${DOCKER_HOST:-} in unix://*) socket=${DOCKER_HOST#unix://} ;; esac

exec docker -H "unix://$socket" run --rm --network host --security-opt label=disable \
  --env http_proxy --env https_proxy --env no_proxy --env npm_config_registry \
  --volume "$socket:/var/run/docker.sock" \
  --volume "$(cd "$(dirname "$0")/../.." && pwd -P):/source:ro" --workdir /build \
  "${PGSWARM_BUILD_IMAGE:-node:24-trixie-slim}" sh -ec '
    (cd /source && cp -R package*.json tsconfig*.json crds docs manifests src /build)
    npm ci --ignore-scripts --include=dev
    npm run build
    exec node dist/main.js image build "$@"' build "$@"
