# Linter settings for `make check`; .ci/modules/golangci-lint pins the golangci-lint version.
version: "2"

run:
  build-tags: [cuts, e2e, integration, long, sim]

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
      # Errors may begin with a proper noun such as "Consul" (ST1005), and comments need not
      # begin with the identifier (ST1020 to ST1022). The QF checks are style preferences.
      checks: ["all", "-ST1000", "-ST1005", "-ST1016", "-ST1020", "-ST1021", "-ST1022", "-QF*"]
  exclusions:
    # Allow unchecked Close after reading, and Fprint to a terminal.
    presets: [std-error-handling]
    rules:
      # Tests and their cleanup may ignore errors that they cannot handle, and may stop
      # what they started without a context.
      - path: (_test\.go$|^e2e/|^internal/(redis/redistest|redis/rdbtest|dcs/consul/consultest)/)
        linters: [bodyclose, errcheck, noctx]
      - text: comment on exported
        linters: [revive]
      - path: _test\.go$
        text: context-as-argument

formatters:
  enable:
    - gofmt
