# The cluster of examples/pair.yaml with one server, backup retention and manual failover.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres:
    version: 17
    parameters: { shared_buffers: 128MB, max_connections: 100 }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
  failover: { mode: manual }
  backup: { retention: { keep: 1 } }
