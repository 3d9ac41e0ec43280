# yaml-language-server: $schema=../crds/postgrescluster.schema.json
#
# Before going live, consider:
# - off-site backups (archive.remote)
# - mandatory TLS (tls.mode)
# - client access rules (postgres.hba)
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
    - { name: pg1, node: { hostname: n1 }, port: 5434 }
    - { name: pg2, node: { hostname: n2 }, port: 5434 }
    - { name: pg3, node: { hostname: n3 }, port: 5434 }
  replication:
    # Each commit waits for one standby. Writes block while both standbys are unavailable.
    synchronous: { number: 1, durability: required }
  endpoint:
    # Applications connect to this port on any server's node and are routed to the primary.
    port: 6434
    # Pass connections through unchanged. Use transaction for pooling and error-free switchovers.
    pooling: none
  backup:
    # Take a base backup every day at 02:00 UTC.
    schedules:
      - { name: nightly, schedule: '0 2 * * *' }
    # Keep the last seven backups, and the WAL for point-in-time recovery from them.
    retention: { keep: 7 }
    # Run a restore drill every Sunday at 04:00 UTC.
    drill: { schedule: '0 4 * * 0' }
  network:
    # If you omit the subnet, pgswarm chooses a free one.
    subnet: 10.0.206.0/24

# To generate a file like this for your own Swarm, run `pgswarm init NAME`.
