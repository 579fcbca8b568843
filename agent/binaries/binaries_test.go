package binaries

import (
	"slices"
	"testing"
)

// TestDeletedBinariesAreConfirmed checks that a daemon is reported after two consecutive
// detections, until it restarts.
func TestDeletedBinariesAreConfirmed(t *testing.T) {
	var d Deleted
	for i, c := range []struct{ found, want []string }{
		{[]string{"coordinator", "proxy"}, nil}, {[]string{"proxy"}, []string{"proxy"}}, {nil, nil},
	} {
		if d.record(c.found); !slices.Equal(d.Units(), c.want) {
			t.Errorf("after check %d: got %v, want %v", i, d.Units(), c.want)
		}
	}
}
