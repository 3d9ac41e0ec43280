# Point-in-time recovery of `orders` into a new cluster, to one second before a table was dropped.
# `orders` may still be running or may have been deleted. The restore only reads the archive volume
# of its server pg1, which must be on the same node as the new primary.
#
# See docs/manual/restore-into-a-new-cluster.md
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: orders-restored
spec:
  postgres:
    version: 17
    # These names must match the source cluster. The owner gets a new password.
    database: app
    owner: app
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  bootstrap:
    restore:
      from: orders
      server: pg1
      target:
        time: 2026-11-21T17:14:59Z
