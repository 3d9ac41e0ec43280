#!/usr/bin/env bash
# `version-programs.sh NAME...` installs PostgreSQL, pgBackRest or Node.js into .build/postgresql/NAME.
# Most come from conda-forge, because a Debian release has only one version of each.
set -euo pipefail
cd "$(dirname "$0")/.."

# The packages come from the mirror of this system, which can be any Debian release, such as the
# product image. The arguments after RELEASE are those of apt-get.
unpack_debian() { # PREFIX RELEASE ARGUMENT...
  local work own apt prefix=$1 release=$2
  shift 2
  work=$(mktemp -d)
  own=$(. /etc/os-release && echo "$VERSION_CODENAME")
  apt=(apt-get -qq -o "Dir::Etc=$work/apt" -o "Dir::State::lists=$work/lists" -o APT::Sandbox::User=root
    -o Dir::State::status=/dev/null -o "Dir::Cache::archives=$work")
  (
    cd "$work"
    cp -r /etc/apt apt
    mkdir -p lists/partial partial
    if [ "$release" = experimental ]; then
      local mirror
      mirror=$(grep -rhoE '^[^#]*https?://\S+/debian\b/?( |$)' apt/sources.list* | grep -oE -m1 'http\S+')
      rm -r apt/sources.list*
      printf "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror %s main\n" \
        sid experimental > apt/sources.list
      printf 'Package: libpq5\nPin: release a=experimental\nPin-Priority: 500\n' > apt/preferences
    else
      find apt -type f -path '*sources.list*' -exec sed -i "s/$own/$release/g" {} +
    fi
    "${apt[@]}" update
    "${apt[@]}" "$@"
    for package in *.deb; do dpkg -x "$package" root; done
    # Without this module, PostgreSQL disables JIT compilation and does not need LLVM.
    rm -f root/usr/lib/postgresql/*/lib/llvmjit.so
  )
  rm -rf "$prefix"
  mkdir -p "$prefix"
  mv "$work/root/usr" "$prefix"
  rm -r "$work"
}

# The programs need a newer C library than the image has, so they are bound to their own copy.
unpack_unstable() { # PREFIX PACKAGE PROGRAMS
  unpack_debian "$1" experimental install --download-only --no-install-recommends "$2" patchelf
  local libraries loader programs=("$1"/$3)
  libraries=$(echo "$1"/usr/lib/*-linux-gnu)
  loader=$(echo "$libraries"/ld-linux-*)
  "$loader" --library-path "$libraries" "$1/usr/bin/patchelf" \
    --set-interpreter "$loader" --force-rpath --set-rpath "$libraries" "${programs[@]}"
  rm -rf "$1"/usr/share/{doc,i18n,locale,man,perl} "$libraries"/{gconv,perl}
  ln -s "${3%/*}" "$1/bin"
}

# pg_upgrade 18.6 fails with PostgreSQL 17.12.
declare -A packages=([17]=postgresql=17.10 [18]=postgresql=18.6 [node]=nodejs=24)
for name; do
  prefix=$PWD/.build/postgresql/$name
  if [ -x "$prefix/bin/postgres" ] || [ -x "$prefix/bin/$name" ]; then continue; fi
  case $name in
    # conda-forge builds PostgreSQL 15 without zstd and lz4, and has no PostgreSQL 19.
    15) [ -d "$prefix/usr" ] || unpack_debian "$prefix" bookworm download \
      postgresql-15 postgresql-client-15 libicu72 libldap-2.5-0 ;;
    19) unpack_unstable "$prefix" postgresql-19 'usr/lib/postgresql/19/bin/*' ;;
    pgbackrest) unpack_unstable "$prefix" pgbackrest usr/bin/pgbackrest ;;
    *) micromamba create -y -q -p "$prefix" -c conda-forge "${packages[$name]}" > /dev/null ;;
  esac
done
