# docs/internals/releases.md lists the variable and the secrets that this needs.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
defaults:
  run:
    shell: bash
env:
  REGISTRY: ${{ vars.REGISTRY }}
jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init # for FUSE, iptables and the test cluster
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make dist
      - run: tar -xzf target/dist/*.tar.gz -C "$RUNNER_TEMP" && .ci/check-portable "$RUNNER_TEMP"/quorate-*/bin/*
      - run: .ci/test-tarball target/dist/*.tar.gz every_quick_start the_data_of_every_release
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/dist

  publish:
    needs: [checks, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          path: artifacts
      - run: .ci/publish "$GITHUB_REF_NAME" artifacts/*
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
