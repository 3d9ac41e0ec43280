# The cluster of examples/pair.yaml with a supervised restart of the primary.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  update: { primary: supervised }
  postgres:
    version: 17
    parameters: { shared_buffers: 256MB, max_connections: 100 }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
