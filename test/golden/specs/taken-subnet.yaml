# Valid in isolation, but conflicts with the cluster of examples/pair.yaml.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: invoices }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.200.128/25 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
