# Contains failover and replication settings that cannot be satisfied.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres:
    version: 17
    parameters: { synchronous_commit: off }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  replication: { synchronous: { number: 2, durability: required } }
  failover: { ttl: 2s, delay: 2h, priorities: { pg2: 0, pg-1: 200 }, failback: adapt }
