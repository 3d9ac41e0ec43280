# Serves the web UI on port 7780 of every manager. Deploy it with the main stack file:
#
#   docker stack deploy -c manifests/pgswarm.yaml -c manifests/root-key.yaml -c manifests/page.yaml pgswarm
#
# Then open the link printed by `pgswarm page`. The page is read-only and unencrypted. On an
# untrusted network, access it through a TLS proxy or a tunnel.

version: '3.8'

services:
  operator:
    environment:
      # The port inside the container. To use a different external port, change `published` below
      # and edit the port in the link.
      PGSWARM_PAGE_PORT: '7780'
      # Changing the salt changes the token, which invalidates all existing links and sessions.
      PGSWARM_PAGE_SALT: ''
    ports:
      # The port is published in host mode because the operator service has no virtual IP address.
      - target: 7780
        published: 7780
        protocol: tcp
        mode: host
