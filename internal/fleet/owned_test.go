package fleet

import (
	"slices"
	"strings"
	"testing"
)

func TestOwnedDirective(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name    string
		message string
		owned   bool
	}{
		{"port", "port in the [[group]]", true},
		{"Port", "port in the [[group]]", true},
		{"requirepass", "password in the [[group]]", true},
		{"slaveof", "prefer in the [[group]]", true},
		{"replica-announce-ip", "announce in [group.sentinel]", true},
		{"replica-announced", "not supported", true},
		{"unixsocket", "unixsocket = true", true},
		{"logfile", `instance_log = "file"`, true},
		{"rename-command", "not supported", true},
		{"slave-announce-ip", "announce in [group.sentinel]", true},
		{"replica-announce-port", "port in the [[group]]", true},
		{"slave-announce-port", "port in the [[group]]", true},
		{"dir", "data_dir in the node's agent.toml", true},
		{"dbfilename", "it cannot be changed", true},
		{"appendfilename", "it cannot be changed", true},
		{"appenddirname", "it cannot be changed", true},
		{"protected-mode", "it is always on", true},
		{"cluster-node-timeout", "[group.cluster]", true},
		{"cluster-announce-ip", "agent.toml", true},
		{"cluster-require-full-coverage", "", false},
		{"tls-port", "tls_port in the [[group]]", true},
		{"include", "[group.config]", true},
		{"maxmemory", "", false},
		{"replica-serve-stale-data", "", false},
		{"directory", "", false},
		{"cluster", "", false},
		{"", "", false},
	}
	for _, tt := range tests {
		instead, owned := OwnedDirective(tt.name)
		if owned != tt.owned || !strings.Contains(instead, tt.message) {
			t.Errorf("%s: got %q, %v; want %q, %v", tt.name, instead, owned, tt.message, tt.owned)
		}
	}
}

// TestOwnedList checks that the owned directives are unique, lowercase patterns.
func TestOwnedList(t *testing.T) {
	t.Parallel()
	names := OwnedDirectives()
	for i, name := range names {
		if name != strings.ToLower(name) || strings.Contains(strings.TrimSuffix(name, "*"), "*") {
			t.Errorf("%q is not in lower case with at most one * at its end", name)
		}
		if slices.Contains(names[:i], name) {
			t.Errorf("%q is listed twice", name)
		}
		if _, owned := OwnedDirective(strings.TrimSuffix(name, "*")); !owned {
			t.Errorf("%q is listed and not owned", name)
		}
	}
}
