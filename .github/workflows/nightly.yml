name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call: # before a release

permissions:
  contents: read

jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        time: [virtual, real]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: golang:1.27-bookworm # test/all installs Debian's packages
      options: --privileged --init # the tests make namespaces, mounts and control groups
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of upgrades build earlier releases
          persist-credentials: false
      - name: Let root use git in a clone of another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3 # for the programs of Kubernetes
        with:
          init-shell: none
      - run: scripts/kubelet --delegate && .ci/run --nightly # includes lint and --full
        env:
          ROTA_KUBERNETES: required
          ROTA_TESTS_ONLY: ${{ matrix.time }}
      - name: Keep the inputs on which a fuzz target has failed
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-${{ matrix.time }}
          path: |
            cmd/**/testdata/fuzz
            internal/**/testdata/fuzz

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
