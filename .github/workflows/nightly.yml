# Runs govulncheck and parts of make release-check. The other parts (long/, mutants/, restore, vagrant, kubernetes) take too
# long for a job, or need cgroup v1 or LXC.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  vulncheck:
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make vulncheck

  release-check:
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        target: [sim/, engines|race, machines/|matrix, machines/images|chaos/, fuzz]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make release-check PARTS='^(${{ matrix.target }})'
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: dist/release-check
