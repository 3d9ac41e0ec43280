#!/usr/bin/env bash
# Installs the dependencies if they are missing or outdated, then runs the given command, if any.
set -euo pipefail
stamp=node_modules/.package-lock.json
if [ ! -e "$stamp" ] || [ package-lock.json -nt "$stamp" ]; then
  echo "installing dependencies from package-lock.json …" >&2
  npm ci --no-audit --no-fund --loglevel=error >&2
  touch "$stamp"
fi
[ $# -eq 0 ] || exec npx --no-install "$@"
