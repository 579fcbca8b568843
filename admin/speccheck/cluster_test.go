package speccheck

import (
	"strings"
	"testing"
)

// TestClusterIsChecked checks that the engine validates cluster directives and that group limits
// apply to each shard.
func TestClusterIsChecked(t *testing.T) {
	t.Parallel()
	const head = "[fleet]\nname = \"shop\"\n[[group]]\nname = \"carts\"\ntopology = \"cluster\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n[group.config]\n"
	for lines, want := range map[string]string{
		"cluster-require-full-coverage = \"no\"\ncluster-allow-reads-when-down = \"yes\"\ncluster-link-sendbuf-limit = \"1gb\"\n" +
			"cluster-replica-validity-factor = 20\ncluster-migration-barrier = 2\nmaxclients = 13": "",
		`cluster-require-full-coverage = "maybe"`: "'yes' or 'no'",
		`cluster-require-ful-coverage = "no"`:     "cluster-require-full-coverage",
		"min-replicas-to-write = 2":               "need 2 replicas but a shard has 1",
		"maxclients = 12":                         "the cluster bus, replicas and the agent use 12 connections",
		"repl-timeout = 10":                       "after 10 s without traffic",
	} {
		r, err := Text(t.Context(), "spec", []byte(head+lines+"\n"), Options{})
		if err != nil || len(r.Errors) != min(1, len(want)) || want != "" && !strings.Contains(r.Errors[0].Message, want) {
			t.Errorf("%s: %v, %v; want %q", lines, r.Errors, err, want)
		}
	}
}
