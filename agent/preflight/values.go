package preflight

import (
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// number returns the value of an integer directive, or 0 if unset.
func number(d fleet.Directives, name string) int {
	n, err := strconv.Atoi(d.Value(name))
	if err != nil {
		return 0
	}
	return n
}

// bytesOf returns the value of a size directive in bytes, or 0 if unset.
func bytesOf(d fleet.Directives, name string) int64 {
	n, _ := redisconf.Size(d.Value(name))
	return n
}

// mib formats n bytes as MiB.
func mib(n int64) string { return strconv.FormatInt(n>>20, 10) + " MiB" }
