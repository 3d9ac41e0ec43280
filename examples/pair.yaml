# Two servers on two nodes. With three Swarm managers, this cluster survives the loss of a node.
# Commits wait for the standby while it is available. An automatic failover loses none of them.
# Applications connect to the host `orders`, and any moment of the last seven days can be restored.
#
#   pgswarm apply -f examples/pair.yaml
#   pgswarm status orders
#   pgswarm connect orders
#
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: orders
spec:
  postgres:
    version: 17
    # Parameters have the same names and values as in postgresql.conf.
    parameters:
      shared_buffers: 128MB
      max_connections: 100
  # To switch over, change this to pg2 and apply the file again.
  primary: pg1
  servers:
    # Use the host names shown by `docker node ls`.
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
