# Clients outside the Swarm reach the primary at port 6432 of either node, and must use TLS.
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
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  endpoint:
    port: 6432
    # This port routes clients to the standby.
    readOnlyPort: 6433
  roles:
    - { name: web, connectionLimit: 50 }
    - { name: billing, connectionLimit: 10 }
    # This role has read-only access to all data.
    - { name: reports, access: reader }
  databases:
    # The default image has these extensions.
    - { name: web, owner: web, extensions: [pgcrypto, vector] }
    - { name: billing, owner: billing }
