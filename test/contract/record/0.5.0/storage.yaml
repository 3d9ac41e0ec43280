apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  primary: pg1
  servers:
    - name: pg1
      node: { hostname: n1 }
      storage: { data: { path: /mnt/fast }, archive: { path: /mnt/large } }
    - name: pg2
      node: { hostname: n2 }
      storage:
        data: { driver: plugin, options: { size: '10' } }
        archive: { driver: plugin, options: { size: '50' } }
  bootstrap:
    { restore: { from: old-orders, server: pg1, path: /mnt/old, target: { latest: true } } }
