# Runs the targets of .ci/run in parallel. The container is Debian, because the tests install Debian's packages, and
# privileged, because test machines need namespaces, mounts and cgroups.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes: [/tmp] # test clusters and machines cannot keep their overlays on the container's overlay
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, test-race, test-sim, test-integration, test-machines, test-kubernetes-short]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds release 0.6.0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make ${{ matrix.target }}
