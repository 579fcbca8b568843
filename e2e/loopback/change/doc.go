// Package change applies every kind of change to one fleet through the CLI while an application
// writes and reads. The test needs the build tag long; `make e2e-change` runs it.
package change
