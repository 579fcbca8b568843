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
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, test-race, test-sim, test-integration, test-machines]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make ${{ matrix.target }}

  # The Kubernetes tests need cgroup v1, and GitHub's runners have only v2. Set the repository variable
  # CGROUP_V1_RUNNER to the label of a self-hosted runner that meets the requirements of .ci/run. Pull requests do not
  # use it, because they would run as root there.
  kubernetes:
    name: make test-kubernetes-short
    if: vars.CGROUP_V1_RUNNER != '' && github.event_name != 'pull_request'
    runs-on: ${{ vars.CGROUP_V1_RUNNER }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: make test-kubernetes-short

  kubernetes-not-tested:
    name: Kubernetes was NOT tested
    if: vars.CGROUP_V1_RUNNER == '' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    steps:
      - run: echo "::warning::The Kubernetes tests need cgroup v1. Run make test-kubernetes-short on such a host."
