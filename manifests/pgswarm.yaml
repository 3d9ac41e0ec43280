# Runs an operator on every Swarm manager; one of them is elected leader. `pgswarm install` creates
# the same service and remembers your options. To deploy it manually, create the root key once, and
# always include root-key.yaml:
#
#   openssl rand -hex 32 | docker secret create pgswarm.root-key -
#   docker stack deploy -c manifests/pgswarm.yaml -c manifests/root-key.yaml pgswarm
#
# The stack must be named `pgswarm`, because servers find the operators at `tasks.pgswarm_operator`
# on the `pgswarm_control` network. If this file is deployed alone, the leader creates the secret
# and adds it to the service after every deployment, which restarts the operators. Never remove
# that secret: the keys and passwords of all clusters are derived from it.

# Docker versions before 25 require this field. Later versions ignore it.
version: '3.8'

services:
  operator:
    image: ${PGSWARM_IMAGE:-pgswarm:dev}
    command: [operator]
    # The Docker socket is owned by root, and its group ID varies between machines.
    user: root
    environment:
      PGSWARM_NODE: '{{.Node.Hostname}}'
      PGSWARM_LOG_LEVEL: ${PGSWARM_LOG_LEVEL:-info}
      # The metrics port on the `control` network. Set it to `off` to disable metrics.
      PGSWARM_METRICS_PORT: ${PGSWARM_METRICS_PORT:-7701}
      # Keeps the history for `pgswarm events --since` for longer than the Swarm store does.
      PGSWARM_HISTORY: /var/lib/pgswarm/history
      # Cluster files in this directory are applied whenever they change. Mount it under `volumes`.
      # PGSWARM_WATCH: /etc/pgswarm/clusters
      # Files from that directory or from Git may use only the repository of this service's image,
      # and the clusters of their own source. These lists of patterns allow more.
      # PGSWARM_ALLOW_IMAGES: registry.example.com/postgres/*
      # PGSWARM_ALLOW_SOURCES: cluster:orders,backups-nfs
      # Enables the web UI without publishing the port. `pgswarm page` opens a tunnel to it.
      # PGSWARM_PAGE_PORT: '7780'
    volumes:
      - type: bind
        source: /var/run/docker.sock
        target: /var/run/docker.sock
      - type: tmpfs
        target: /run/pgswarm
      - type: volume
        source: history
        target: /var/lib/pgswarm/history
      # Every manager needs the same files, because any operator can become the leader.
      # - type: bind
      #   source: /etc/pgswarm/clusters
      #   target: /etc/pgswarm/clusters
      #   read_only: true
    # Credentials for pulling server images from private registries. See `secrets` below.
    # secrets: [pgswarm.registry]
    # `pgswarm install` adds this limit if Docker's default log driver is json-file, which has none.
    # logging:
    #   driver: json-file
    #   options: { max-size: 20m, max-file: '5' }
    networks: [control]
    stop_grace_period: 15s
    deploy:
      mode: global
      # Servers contact each operator directly, because a virtual IP would hide the leader.
      endpoint_mode: dnsrr
      placement:
        constraints: [node.role == manager]
      update_config:
        parallelism: 1
        order: stop-first
        # If an updated operator fails to start, Swarm rolls the service back.
        failure_action: rollback
      restart_policy:
        condition: any
        delay: 2s
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M

volumes:
  history:
    name: pgswarm_history

# docker secret create pgswarm.registry ~/.docker/config.json
# secrets:
#   pgswarm.registry:
#     external: true

networks:
  control:
    name: pgswarm_control
    driver: overlay
    # Allows the CLI to connect from a standalone container.
    attachable: true
    driver_opts:
      # The MTU of the network between the nodes. VPNs and some clouds need less than 1500;
      # otherwise servers become unreachable. The value applies only when this network is created.
      # For a cluster's own network, set `spec.network.mtu`.
      com.docker.network.driver.mtu: ${PGSWARM_MTU:-1500}
    # The default subnet has 254 addresses, enough for about 200 servers. Each server, each
    # operator, and each node that runs either of them uses one address. For more servers, specify a
    # larger unused range before the first `docker stack deploy`. The subnet cannot be changed while
    # in use.
    # ipam:
    #   config:
    #     - subnet: 10.1.0.0/20
