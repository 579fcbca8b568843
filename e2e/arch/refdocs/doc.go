// Package refdocs generates the tables in docs/reference and the JSON schema of the spec. It parses
// the source, so the descriptions do not have to ship in the binary. It contains only golden tests,
// which `make docs` runs with -update; see docs/CONTRIBUTING.md.
package refdocs
