apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  sharedStorage: { driver: local, options: { type: nfs, o: addr=192.0.2.9, device: ':/orders' } }
  archive: { remote: { secret: orders-off-site, s3: { bucket: backups } } }
  bootstrap: { restore: { from: old-orders, server: pg1, target: { latest: true } } }
