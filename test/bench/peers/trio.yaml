# Three servers with synchronous replication to one standby.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: trio }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 128MB } }
  network: { subnet: 10.0.221.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5470 }
    - { name: pg2, node: { hostname: n2 }, port: 5470 }
    - { name: pg3, node: { hostname: n3 }, port: 5470 }
  replication: { synchronous: { mode: any, number: 1, durability: required } }
  failover: { mode: automatic, ttl: 5s }
