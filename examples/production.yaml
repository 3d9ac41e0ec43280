# yaml-language-server: $schema=../crds/postgrescluster.schema.json
#
# To survive the loss of all nodes, add an off-site store (archive.remote).
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: payments
spec:
  postgres:
    # The major version must match the installed pgswarm image.
    version: 17
    parameters:
      # These values are 25% and 75% of the memory limit.
      shared_buffers: 1GB
      effective_cache_size: 3GB
  resources:
    # Each server may use about half of the memory available on the smallest node.
    limits: { memory: 4GB }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
    - { name: pg3, node: { hostname: n3 } }
    # A standby is promoted automatically only if it has every acknowledged commit.
  endpoint:
    # Applications join the network pgswarm-payments_apps, and connect to payments.
    # No port is published. For clients outside the Swarm, name one, which also requires TLS:
    # port: 6432
    # Pass connections through unchanged.
    pooling: none
  backup:
    # Take a base backup at once, and then every day at 02:00 UTC.
    schedules:
      - { name: nightly, schedule: '0 2 * * *' }
    # Keep every moment of the last seven days restorable, and at least two backups.
    retention: { keep: 2, maxAge: 7d }
    # A weekly restore drill needs space for a second copy of the data:
    # drill: { schedule: '0 4 * * 0' }

# To generate a file like this for your own Swarm, run `pgswarm init NAME`.
