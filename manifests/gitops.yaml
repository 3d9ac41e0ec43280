# Makes the operator sync cluster files from a Git repository. Deploy it with the main stack file:
#
#   docker stack deploy -c manifests/pgswarm.yaml -c manifests/root-key.yaml -c manifests/gitops.yaml pgswarm
#
# Create the secrets first, and remove any settings that you do not need. See docs/manual/gitops.md.

version: '3.8'

services:
  operator:
    environment:
      PGSWARM_GIT_REPOSITORY: https://git.example.com/team/fleet.git
      PGSWARM_GIT_BRANCH: main
      PGSWARM_GIT_PATH: clusters
      PGSWARM_GIT_POLL: 30s
      PGSWARM_GIT_TOKEN_FILE: /run/secrets/pgswarm-git-token
      # To use SSH instead of a token:
      # PGSWARM_GIT_SSH_KEY_FILE: /run/secrets/pgswarm-git-key
      # PGSWARM_GIT_KNOWN_HOSTS_FILE: /run/secrets/pgswarm-git-known-hosts
      PGSWARM_GIT_WEBHOOK_SECRET_FILE: /run/secrets/pgswarm-git-webhook
      # To post a status for each commit:
      # PGSWARM_GIT_STATUS_URL: https://api.github.com/repos/team/fleet/statuses/{commit}
      # PGSWARM_GIT_STATUS_HEADER_FILE: /run/secrets/pgswarm-git-status
    ports:
      # Every manager accepts webhooks and forwards them to the operator leader.
      - target: 7703
        published: 7703
        protocol: tcp
        mode: host
    secrets: [pgswarm-git-token, pgswarm-git-webhook]

secrets:
  pgswarm-git-token: { external: true }
  pgswarm-git-webhook: { external: true }
