apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  sharedStorage: { path: /mnt/shared }
  endpoint: {}
  archive: { remote: { secret: orders-off-site, volume: off-site } }
  bootstrap: { restore: { volume: old-archive, target: { lsn: 0/3000060 } } }
