name: Set up
description: Prepare a privileged golang container for the make targets, which install everything else.
runs:
  using: composite
  steps:
    - shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    # Under cgroup v2, the container's top cgroup can pass controllers to a test cluster only if it has no processes.
    - shell: bash
      run: |
        [[ -e /sys/fs/cgroup/cgroup.controllers ]] || exit 0
        mkdir -p /sys/fs/cgroup/job
        for pid in $(</sys/fs/cgroup/cgroup.procs); do echo "$pid" >/sys/fs/cgroup/job/cgroup.procs || true; done
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # Debian 12 has Node 18, and the tested clients need 20 or later.
    - uses: actions/setup-node@v7
      with:
        node-version: 22
    # These take minutes to build.
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/redfleet/consul-*
          ~/.cache/redfleet/golangci-lint-*
        key: tools-${{ github.job }}-${{ matrix.target }}-${{ hashFiles('.ci/modules/consul/go.sum', '.ci/modules/golangci-lint/go.sum') }}
