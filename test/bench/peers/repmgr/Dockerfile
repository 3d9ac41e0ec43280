# Adds Debian's repmgr package to the product image. repmgr needs SSH to reach the other server.
ARG BASE
FROM ${BASE}
USER root
RUN export PATH="$PATH:/usr/sbin:/sbin" && apt-get update \
 && apt-get install -y --no-install-recommends postgresql-17-repmgr openssh-server openssh-client procps \
 && apt-get clean && rm -rf /var/lib/apt/lists/* && usermod -s /bin/bash postgres
COPY pair.sh /usr/local/bin/pair
USER postgres
ENTRYPOINT ["tini", "-g", "--", "pair"]
