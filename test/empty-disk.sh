#!/usr/bin/env bash
# `empty-disk.sh [xfs]` creates an empty file system for tests to copy, and prints its path. The
# product image has no mkfs, so this runs on the host before the integration tests.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin
type=${1:-ext4}
image=$PWD/.build/empty-$type.img
if [ ! -f "$image" ]; then
  mkdir -p .build
  if [ "$type" = xfs ]; then
    truncate --size=600M "$image.$$"
    mkfs.xfs -q -m reflink=1 "$image.$$"
  else
    # The image is sparse. A smaller size would trigger low disk space warnings.
    truncate --size=20G "$image.$$"
    # 999 is the postgres user of the product image.
    mkfs.ext4 -q -m 0 -E root_owner=999:999,lazy_itable_init=1,lazy_journal_init=1 "$image.$$"
    debugfs -w -R 'rmdir lost+found' "$image.$$" > /dev/null 2>&1
  fi
  mv "$image.$$" "$image"
fi
echo "$image"
