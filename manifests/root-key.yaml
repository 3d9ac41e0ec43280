# Keeps the root key on the operator service, so that an unchanged deployment restarts nothing. Add
# this file to every deployment. The first command is needed once, and cannot replace an existing key:
#
#   openssl rand -hex 32 | docker secret create pgswarm.root-key -
#   docker stack deploy -c manifests/pgswarm.yaml -c manifests/root-key.yaml pgswarm

version: '3.8'

services:
  operator:
    secrets:
      - source: pgswarm.root-key
        target: pgswarm.root-key
        mode: 0400

secrets:
  pgswarm.root-key:
    external: true
