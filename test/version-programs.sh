#!/usr/bin/env bash
# `version-programs.sh NAME...` installs PostgreSQL versions or Node.js into .build/postgresql/NAME.
# Most come from conda-forge, because a Debian release has only one version of each.
set -euo pipefail
cd "$(dirname "$0")/.."

# conda-forge builds PostgreSQL 15 without zstd and lz4, so unpack Debian 12's packages instead. They
# come from the mirror of this system, which can be any Debian release, such as the product image.
unpack_debian_15() { # PREFIX
  local work release apt
  work=$(mktemp -d)
  release=$(. /etc/os-release && echo "$VERSION_CODENAME")
  apt=(apt-get -qq -o "Dir::Etc=$work/apt" -o "Dir::State::lists=$work/lists" -o APT::Sandbox::User=root)
  (
    cd "$work"
    cp -r /etc/apt apt
    mkdir -p lists/partial
    find apt -type f -path '*sources.list*' -exec sed -i "s/$release/bookworm/g" {} +
    "${apt[@]}" update
    "${apt[@]}" download postgresql-15 postgresql-client-15 libicu72 libldap-2.5-0
    for package in *.deb; do dpkg -x "$package" root; done
    # Without this module, PostgreSQL disables JIT compilation and does not need LLVM.
    rm root/usr/lib/postgresql/15/lib/llvmjit.so
  )
  mkdir -p "$1"
  mv "$work/root/usr" "$1"
  rm -r "$work"
}

# pg_upgrade 18.6 fails with PostgreSQL 17.12.
declare -A packages=([17]=postgresql=17.10 [18]=postgresql=18.6 [node]=nodejs=24)
for name; do
  prefix=$PWD/.build/postgresql/$name
  if [ "$name" = 15 ]; then
    [ -d "$prefix/usr" ] || unpack_debian_15 "$prefix"
  elif [ ! -x "$prefix/bin/postgres" ] && [ ! -x "$prefix/bin/node" ]; then
    micromamba create -y -q -p "$prefix" -c conda-forge "${packages[$name]}" > /dev/null
  fi
done
