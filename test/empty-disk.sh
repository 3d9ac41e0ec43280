#!/usr/bin/env bash
# Creates the empty file system that test/lab/loop-disk.ts copies, and prints its path. The product
# image has no mkfs, so this runs on the host before the integration tests.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin
image=$PWD/.build/empty-ext4.img
if [ ! -f "$image" ]; then
  mkdir -p .build
  # The image is sparse. A smaller size would trigger low disk space warnings.
  truncate --size=20G "$image.$$"
  # 999 is the postgres user of the product image.
  mkfs.ext4 -q -m 0 -E root_owner=999:999,lazy_itable_init=1,lazy_journal_init=1 "$image.$$"
  debugfs -w -R 'rmdir lost+found' "$image.$$" > /dev/null 2>&1
  mv "$image.$$" "$image"
fi
echo "$image"
