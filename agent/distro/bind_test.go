package distro

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestKeepBind(t *testing.T) {
	for name, c := range map[string]struct {
		live, node, want, refused string
		open                      bool
	}{
		"as the node":                {live: "127.0.0.1 192.0.2.1", node: "192.0.2.1 127.0.0.1"},
		"as the node, but open":      {live: "192.0.2.1", open: true, want: "address"},
		"another spelling":           {live: "::ffff:192.0.2.1"},
		"local clients":              {live: "127.0.0.1 192.0.2.1", want: "address -127.0.0.1"},
		"every address":              {live: "* ::*", want: "* -::*"},
		"the default of Redis 6.2":   {live: "", want: "* -::*"},
		"fewer than the node":        {live: "192.0.2.1", node: "0.0.0.0", want: "address"},
		"behind a NAT":               {live: "10.0.0.1", node: "10.0.0.1", open: true, want: "address"},
		"not at the node's address":  {live: "::*", want: "address -::*"},
		"open, and would be widened": {live: "::*", open: true, want: "address -::*", refused: "would also listen"},
		"an unresolved name":         {live: "192.0.2.1 gone.example", want: "address", refused: "gone.example"},
	} {
		var u fleet.Unmanaged
		surveyor{Host: "192.0.2.1", Bind: strings.Fields(c.node)}.keepBind(&u, c.live, c.open)
		refused := strings.Join(append(u.Refused, u.Warned...), "; ")
		if u.Bind != c.want || !strings.Contains(refused, c.refused) || (refused == "") != (c.refused == "") {
			t.Errorf("%s: bind %q, refused %q", name, u.Bind, u.Refused)
		}
	}
}

func TestDroppedLimits(t *testing.T) {
	got := droppedLimits([]string{"IPAddressDeny", "MemoryLimit"}, map[string][]string{"": nil, "main": {"MemoryMax"}})
	if len(got[""]) != 2 || !slices.Equal(got["main"], []string{"IPAddressDeny"}) {
		t.Errorf("dropped: %v", got)
	}
}
