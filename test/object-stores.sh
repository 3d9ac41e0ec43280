#!/usr/bin/env bash
# Installs the S3, SFTP and Azure servers of the tests into .build, which test containers also mount.
set -euo pipefail
cd "$(dirname "$0")/.."

obtain() { # FOLDER PROGRAM PACKAGE
  [ -x ".build/$1/bin/$2" ] ||
    micromamba create -y -q -p "$PWD/.build/$1" -c conda-forge "$3" > /dev/null
}

obtain minio minio minio-server
obtain seaweedfs weed seaweedfs
obtain openssh sshd openssh
[ -d .build/azurite/node_modules/azurite ] ||
  npm install --silent --prefix .build/azurite --ignore-scripts --no-audit --no-fund azurite@3.35
