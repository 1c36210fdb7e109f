name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks read earlier commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache-dependency-path: "**/go.sum"
      - name: Cache etcd servers and tools
        uses: actions/cache@v4
        with:
          path: ~/.cache/etcdjoin
          key: nightly-${{ hashFiles('etcdtest/servers/**', '.ci/*') }}
      - name: Allow tests to create network namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: bash .ci/run

  # Not a step of .ci/run, which contacts only package registries: govulncheck needs its database.
  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        module: [".", etcdtest, examples, manifest/podpatch]
    env:
      GOWORK: "off" # checks the versions that each module requires, which users get
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest
      # etcdtest/embedded is omitted, because the user's module chooses the release of its server.
      - run: go list ./... | grep -v /etcdtest/embedded | xargs govulncheck
        shell: bash
        working-directory: ${{ matrix.module }}
