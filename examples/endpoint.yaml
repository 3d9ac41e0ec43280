# Two servers behind an endpoint: port 6432 on either node routes clients to the primary.
# Two applications share the cluster, each with its own role and database. To deploy everything:
#
#   pgswarm apply -f examples/endpoint.yaml --wait
#   pgswarm connect shop --as web --secret shop-web
#   pgswarm connect shop --as billing --secret shop-billing
#   docker stack deploy -c examples/applications/stack.yaml shop-applications
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: shop
spec:
  primary: pg1
  postgres:
    version: 17
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5452 }
    - { name: pg2, node: { hostname: n2 }, port: 5452 }
  network:
    subnet: 10.0.204.0/24
  endpoint:
    port: 6432
    # This port routes clients to the standby.
    readOnlyPort: 6433
    # Clients hold a server connection only during a transaction. Remove this setting if your
    # application uses LISTEN, SET or session-level advisory locks.
    pooling: transaction
  roles:
    - { name: web, connectionLimit: 50 }
    - { name: billing, connectionLimit: 10 }
    # This role has read-only access to all data.
    - { name: reports, access: reader }
  databases:
    - { name: web, owner: web, extensions: [pgcrypto] }
    - { name: billing, owner: billing }
