# Three servers that share one data directory, on storage that all their nodes can access.
#
#   pgswarm apply -f examples/shared-storage.yaml
#
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: archive
spec:
  postgres:
    version: 17
  sharedStorage:
    # This path must be mounted on every node and writable by UID 999.
    path: /mnt/databases
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
    - { name: pg3, node: { hostname: n3 } }
