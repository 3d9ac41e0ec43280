# Pushing a tag such as v0.3.0 runs every part of `npm run test:all`, publishes an amd64 and arm64
# image for each PostgreSQL version, and then publishes the npm package. Images are pushed with
# GITHUB_TOKEN. The package must name this workflow as its trusted publisher in the npm registry.
# npm cannot create a package that way, so publish its first version by hand.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: test "v$(node -p 'require("./package.json").version')" = "$GITHUB_REF_NAME"
      - name: Check that the npm package exists, before any image is published
        run: npm view "$(node -p 'require("./package.json").name')" version

  test:
    needs: version
    uses: ./.github/workflows/test-all.yml

  image:
    needs: test
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        postgres: [15, 16, 17, 18, 19]
        architecture: [amd64, arm64]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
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
        postgres: [15, 16, 17, 18, 19]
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
      # The registry rejects a provenance statement unless the package names this repository.
      - run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm publish --access public
