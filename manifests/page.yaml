# Publishes the web UI on port 7780 of every manager, without TLS. Deploy it with the main stack file:
#
#   docker stack deploy -c manifests/pgswarm.yaml -c manifests/root-key.yaml -c manifests/page.yaml pgswarm
#
# Then open the link printed by `pgswarm page`. The page's token crosses the network in clear
# text. To use the page only through a tunnel, omit this file and set PGSWARM_PAGE_PORT in
# pgswarm.yaml.

version: '3.8'

services:
  operator:
    environment:
      # The port inside the container. To use a different external port, change `published` below.
      PGSWARM_PAGE_PORT: '7780'
      # Changing the salt changes the token, which invalidates all existing links and sessions.
      PGSWARM_PAGE_SALT: ''
    ports:
      # The port is published in host mode because the operator service has no virtual IP address.
      - target: 7780
        published: 7780
        protocol: tcp
        mode: host
