name: change

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks read earlier commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache-dependency-path: "**/go.sum"
      - name: Cache etcd servers and tools
        uses: actions/cache@v5
        with:
          path: ~/.cache/etcdjoin
          key: change-${{ hashFiles('etcdtest/servers/**', '.ci/*') }}
      - name: Allow tests to create network namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install strace for the tests of slow and hung disks
        run: sudo apt-get update && sudo apt-get install -y strace && sudo sysctl -w kernel.yama.ptrace_scope=0
      - run: bash .ci/run
