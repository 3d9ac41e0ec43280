# Runs all tests, and searches for faults with new seeds. The log of a failed hunt names its seed.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test-all.yml

  hunt:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v2
      # The hunt installs packages and starts its own Docker daemon, which requires root.
      - run: sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm ci
      - run: >-
          sudo env "PATH=$PATH"
          npm run hunt -- --minutes 120 --seed $((1000000 + 1000 * GITHUB_RUN_NUMBER))
