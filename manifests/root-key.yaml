# Keeps the root key on the operator service, so that an unchanged deployment restarts nothing. Add
# this file to every deployment after the first, which creates the secret:
#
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
