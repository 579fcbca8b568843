package main

import (
	"strings"
	"testing"
)

// TestAdoptFlags checks that invalid flags are rejected before Consul is contacted.
func TestAdoptFlags(t *testing.T) {
	for line, want := range map[string]string{
		"--all main":                                "omit GROUP",
		"--all --master-name m":                     "omit GROUP",
		"--all --server 192.0.2.1:7000":             "cannot be combined with --all",
		"main --server n1":                          "such as 10.0.0.11:7000",
		"--all":                                     "--password-file is missing",
		"--all --leave-shared --password-file f":    "a separate step",
		"--all --dry-run --ignore-clients":          "requires --leave-shared",
		"--all --dry-run --sentinel-port 70000":     "use a valid port",
		"--all --leave-shared --output json --wait": "add --yes",
	} {
		redfleet(t, strings.Fields("adopt "+line)...).want(t, exitUsage, "", want)
	}
}
