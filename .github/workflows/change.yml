name: change

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: change-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # The quick answer. Lint and tests share a job, so that they use the same compiled packages.
  test:
    runs-on: ubuntu-24.04 # it has shellcheck
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # exactly the oldest Go that rota accepts; all other jobs use the newest
          cache-dependency-path: |
            go.sum
            tools/*.sum
      - run: ./scripts/lint
      - run: go test ./...
      - run: go -C terraform test ./...

  # Adds the check of generated files, real name servers and the race detector, in the container of the nightly run.
  # Tests in virtual time keep the processors busy, which would disturb the tests in real time.
  ci:
    strategy:
      fail-fast: false
      matrix:
        time: [virtual, real]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm # test/all installs Debian's packages
      options: --privileged --init # the tests make namespaces, mounts and control groups
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the test of upgrades builds the last release
          persist-credentials: false
      - name: Let root use git in a clone of another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3 # for the programs of Kubernetes
        with:
          init-shell: none
      - run: scripts/kubelet --delegate && .ci/run
        env:
          ROTA_KUBERNETES: required
          ROTA_TESTS_ONLY: ${{ matrix.time }}
