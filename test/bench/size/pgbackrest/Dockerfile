# Adds Debian's pgBackRest package to the product image.
ARG BASE
FROM ${BASE}
USER root
RUN export PATH="$PATH:/usr/sbin:/sbin" && apt-get update \
 && apt-get install -y --no-install-recommends pgbackrest \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
