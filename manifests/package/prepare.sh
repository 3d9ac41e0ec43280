#!/bin/sh
# npm runs this script after `npm ci`, before it links a checkout, and before it packs a checkout or
# the clone of a Git URL. The package bundles its dependencies from node_modules, because npm 12
# ignores lock files inside packages.
set -eu

# npm prepares the clone of a Git URL by running `npm install` in it, with this variable set.
if [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ "${INIT_CWD:-}" -ef . ]; then
  # npm runs this script again when it packs the clone.
  [ "${npm_config_global:-}" = true ] || [ "${npm_config_location:-}" = global ] || exit 0

  # npm 10 and 11 pass --global on to that command. They would report success, but install only a
  # link to the clone, which they then delete.
  if [ "${npm_config_install_links:-}" != true ]; then
    cat >&2 << 'END'
This version of npm cannot install pgswarm globally from a Git URL in one step. Run instead:
  npm pack --allow-git=all URL
  npm install -g --ignore-scripts ./pgswarm-VERSION.tgz
END
    exit 1
  fi
fi

# Reinstall before packing, so that the package contains exactly the versions in the lock file, and
# no add-ons compiled for this machine. The options override those of the calling npm command.
if [ "${npm_command:-}" = pack ] || [ "${npm_command:-}" = publish ] || [ ! -x node_modules/.bin/tsc ]; then
  npm ci --ignore-scripts --include=dev --include=optional --no-global --location=project --no-dry-run >&2
  # This optional add-on is unused. If it were bundled, npm would treat it as required, and the
  # installation would fail on machines without a C++ compiler.
  rm -rf node_modules/cpu-features
fi
npm run --silent build
