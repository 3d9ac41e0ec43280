# Pushing a tag such as v0.3.0 runs the checks, publishes an amd64 and arm64 image for each
# PostgreSQL version, and then publishes the npm package. Images are pushed with GITHUB_TOKEN. The
# package must name this workflow as its trusted publisher in the npm registry.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/check.yml

  image:
    needs: check
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        postgres: [15, 16, 17, 18]
        architecture: [amd64, arm64]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: test "v$(node -p 'require("./package.json").version')" = "$GITHUB_REF_NAME"
      - run: npm ci
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-pg${{ matrix.postgres }}-${{ matrix.architecture }}
          node dist/main.js image build --postgres ${{ matrix.postgres }} --tag "$image"
          node dist/main.js image push "$image"

  manifest:
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    strategy:
      matrix:
        postgres: [15, 16, 17, 18]
    steps:
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-pg${{ matrix.postgres }}
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"

  package:
    needs: manifest
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
      # Trusted publishing requires npm 11.5.1, which Node 24 provides.
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm ci
      - run: npm publish --access public
