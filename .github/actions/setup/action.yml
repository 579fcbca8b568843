name: Set up
description: Prepare a golang container for the make targets, which install everything else.
runs:
  using: composite
  steps:
    - shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # These take minutes to build.
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/redfleet/consul-*
          ~/.cache/redfleet/golangci-lint-*
        key: tools-${{ github.job }}-${{ matrix.target }}-${{ hashFiles('.ci/consulmod/go.sum', '.ci/lintmod/go.sum') }}
