name: Nightly
on:
  schedule:
    - cron: 17 1 * * *
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.100.1-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/advisories

  parts:
    runs-on: ubuntu-24.04
    container: rust:1.100.1-bookworm
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - id: list
        run: |
          # `release` only repeats tests that run elsewhere.
          parts=$(.ci/soak --list)
          echo "names=$(jq -Rnc '[inputs | split(" ")[0] | select(. != "" and . != "release")]' <<<"$parts")" >>"$GITHUB_OUTPUT"

  soak:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init # for FUSE, iptables and the test cluster
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: Swatinem/rust-cache@v2
      - name: Build outside the steps' time limits
        run: . .ci/prepare && cargo build --locked --workspace --bins --tests
      - run: make soak PART=${{ matrix.part }}
