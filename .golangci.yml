# What `make check` lints with; .ci/lintmod pins golangci-lint's version.
version: "2"

run:
  build-tags: [cuts, e2e, integration, long]

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - errcheck
    - errorlint
    - gochecknoinits
    - govet
    - ineffassign
    - misspell
    - noctx
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
  settings:
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: error-naming
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
    staticcheck:
      # An error may begin with a name, as in "Consul is out" (ST1005), and a comment with
      # what counts (ST1020 to ST1022). QF are matters of taste.
      checks: ["all", "-ST1000", "-ST1005", "-ST1016", "-ST1020", "-ST1021", "-ST1022", "-QF*"]
  exclusions:
    # Close of what was only read, and Fprint to a terminal.
    presets: [std-error-handling]
    rules:
      # A test or a clean-up at its end may drop an error that nobody could act on, and
      # ends what it started by other means than a context.
      - path: (_test\.go$|^e2e/|^internal/(redistest|rdb/rdbtest|consul/consultest)/)
        linters: [bodyclose, errcheck, noctx]
      - text: comment on exported
        linters: [revive]
      - path: _test\.go$
        text: context-as-argument

formatters:
  enable:
    - gofmt
