// Package osdep holds the system calls that differ on macOS, so that the command line compiles there. osdep_linux.go
// documents them.
package osdep
