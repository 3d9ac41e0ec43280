# Installs the packages for `pgswarm image build --extensions`. This file is inserted before
# program.Dockerfile.
ARG EXTENSION_PACKAGES
RUN export DEBIAN_FRONTEND=noninteractive \
 && { apt-get update || true; } \
 && apt-get install -y --no-install-recommends ${EXTENSION_PACKAGES} \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
