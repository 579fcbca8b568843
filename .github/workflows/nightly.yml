# Runs govulncheck, and each part of make release-check as a job. A release runs this workflow too.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read

jobs:
  vulncheck:
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make vulncheck

  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
      - id: list
        shell: bash
        run: |
          names=$(.ci/release-check --list | cut -d ' ' -f 1 | jq --raw-input . | jq --slurp --compact-output .)
          echo "names=$names" >>"$GITHUB_OUTPUT"

  release-check:
    name: ${{ matrix.part }}
    needs: parts
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes: [/tmp] # test clusters and machines cannot keep their overlays on the container's overlay
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make release-check PARTS='^${{ matrix.part }}$'
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ strategy.job-index }}
          path: dist/release-check
