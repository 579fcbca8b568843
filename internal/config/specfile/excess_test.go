package specfile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestExcessKeysAreNotParsed checks that keys beyond the limit are reported by line, while keys
// that every group repeats are still validated.
func TestExcessKeysAreNotParsed(t *testing.T) {
	t.Parallel()
	const known = 5 // fleet, fleet.name, group, group.name and group.nodes
	var text strings.Builder
	text.WriteString("[fleet]\nname = \"shop\"\n[[group]]\nname = \"a\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n")
	for i := range maxNames - known {
		fmt.Fprintf(&text, "k%d = 1\n", i)
	}
	text.WriteString("extra = [\n1 2,\n]\n[other]\nkey = 1x\n[[group]]\nname = \"b\"\nnodes = 1\n")
	_, _, err := ParseSpec("f", []byte(text.String()))
	var invalid *Error
	if !errors.As(err, &invalid) || len(invalid.Problems) != maxNames-known+4 {
		t.Fatalf("%.500v", err)
	}
	for i, want := range []string{"f:25001: group[0].extra: not checked", "f:25004: other: not checked", "f:25005: other.key: not checked", "f:25008: group[1].nodes: expected"} {
		if got := Format("f", invalid.Problems[maxNames-known+i]); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
