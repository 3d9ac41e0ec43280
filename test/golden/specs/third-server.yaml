# The cluster of examples/pair.yaml with a third server and changed parameters and port.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres:
    version: 17
    parameters: { max_connections: 200 }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 }, port: 5433 }
    - { name: pg3, node: { hostname: n3 } }
