# Adds Debian's Patroni and etcd packages to the product image.
ARG BASE
FROM ${BASE}
USER root
RUN export PATH="$PATH:/usr/sbin:/sbin" && apt-get update \
 && apt-get install -y --no-install-recommends patroni etcd-server python3-etcd \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
COPY pair.sh /usr/local/bin/pair
USER postgres
ENTRYPOINT ["tini", "-g", "--", "pair"]
