apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  archive:
    remote:
      secret: orders-off-site
      azure:
        account: orders
        container: backups
        endpoint: https://orders.blob.example.com
        prefix: pg
