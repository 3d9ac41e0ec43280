# Two servers with asynchronous replication, which is the default of the other tools.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 128MB, max_connections: 100 } }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  replication: { synchronous: false }
