#!/usr/bin/env bash
# Installs the S3 servers for test/support/bucket.ts into .build, which test containers also mount.
set -euo pipefail
cd "$(dirname "$0")/.."

obtain() { # FOLDER PROGRAM PACKAGE
  [ -x ".build/$1/bin/$2" ] ||
    micromamba create -y -q -p "$PWD/.build/$1" -c conda-forge "$3" > /dev/null
}

obtain minio minio minio-server
obtain seaweedfs weed seaweedfs
