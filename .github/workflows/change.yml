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
  # One job, so that lint and tests use the same compiled packages.
  test:
    runs-on: ubuntu-24.04 # it has shellcheck
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache-dependency-path: |
            go.sum
            tools/*.sum
      - run: ./scripts/lint
      - run: go test ./...
      - run: go -C terraform test ./...
