# A lab node is a container that runs its own Docker daemon.
ARG BASE=debian:trixie-slim
FROM ${BASE}
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      docker.io docker-cli iptables iproute2 procps tini \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* /usr/share/doc /usr/share/man /usr/share/locale
COPY entrypoint.sh /usr/local/bin/lab-node
# tini reaps orphaned processes, which would remain as zombies if dockerd were process 1.
ENTRYPOINT ["tini", "--", "sh", "/usr/local/bin/lab-node"]
