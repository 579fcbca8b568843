package text

import (
	"testing"
)

func TestNearest(t *testing.T) {
	t.Parallel()
	directives := []string{"appendonly", "dir", "maxclients", "maxmemory", "maxmemory-policy", "port", "save", "tcp-keepalive"}
	tests := []struct {
		name, word string
		known      []string
		want       string
	}{
		{"a letter missing", "maxmemry", directives, "maxmemory"},
		{"two letters swapped", "prot", directives, "port"},
		{"a letter too much", "saves", directives, "save"},
		{"another case", "AppendOnly", directives, "appendonly"},
		{"underscores for hyphens", "tcp_keepalive", directives, "tcp-keepalive"},
		{"cut short", "append", directives, "appendonly"},
		{"drawn out", "warning", []string{"debug", "info", "warn", "error"}, "warn"},
		{"cut short, but of two words", "max", directives, ""},
		{"unlike any", "quorum", directives, ""},
		{"too short to guess", "n1", []string{"k1", "k2"}, ""},
		{"too short, but the case alone differs", "N1", []string{"k1", "n1"}, "n1"},
		{"nothing known", "port", nil, ""},
		{"no word", "", directives, ""},
		{"the first of two as near", "n12", []string{"n11", "n13"}, "n11"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, ok := Nearest(tt.word, tt.known)
			if got != tt.want || ok != (tt.want != "") {
				t.Errorf("got %q, %v; want %q", got, ok, tt.want)
			}
		})
	}
}

func TestEditDistance(t *testing.T) {
	t.Parallel()
	tests := []struct {
		a, b string
		want int
	}{
		{"", "", 0}, {"a", "", 1}, {"", "abc", 3}, {"port", "port", 0}, {"prot", "port", 1},
		{"ca", "abc", 3}, {"kitten", "sitting", 3}, {"quorum", "qorumm", 2},
	}
	for _, tt := range tests {
		if got := editDistance(tt.a, tt.b); got != tt.want {
			t.Errorf("%q to %q: got %d, want %d", tt.a, tt.b, got, tt.want)
		}
		if got := editDistance(tt.b, tt.a); got != tt.want {
			t.Errorf("%q to %q: got %d, want %d", tt.b, tt.a, got, tt.want)
		}
	}
}
