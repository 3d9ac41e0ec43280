# Contains many errors, which must all be reported in one run.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: Orders }
spec:
  postgres:
    version: 14
    parameters: { primary_conninfo: host=elsewhere, max_conections: 100 }
  network: { subnet: 10.0.200.0/33 }
  primary: pg3
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 2377 }
    - { name: pg1, node: { hostname: n1, id: abc } }
  swichover: { timeout: 10 }
