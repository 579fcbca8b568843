package agent

import (
	"slices"
	"testing"
)

// A daemon is reported only if two checks in a row find it, and no longer once it was restarted.
func TestDeletedBinariesAreConfirmed(t *testing.T) {
	var d deletedBinaries
	for i, c := range []struct{ found, want []string }{
		{[]string{"coordinator", "proxy"}, nil}, {[]string{"proxy"}, []string{"proxy"}}, {nil, nil},
	} {
		if d.record(c.found); !slices.Equal(d.units(), c.want) {
			t.Errorf("after check %d: got %v, want %v", i, d.units(), c.want)
		}
	}
}
