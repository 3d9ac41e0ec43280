# The cluster of examples/pair.yaml with a higher work_mem, which needs only a reload.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres:
    version: 17
    parameters: { shared_buffers: 128MB, max_connections: 100, work_mem: 8MB }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
