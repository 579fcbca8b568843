package apply

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestBindForASocket checks that SocketHost is bound only for an adopted socket, and never twice.
func TestBindForASocket(t *testing.T) {
	for _, tc := range []struct{ bind, socket, want string }{
		{"192.0.2.1", "", "192.0.2.1"}, {"192.0.2.1 ::1", "/s", "192.0.2.1 ::1 " + fleet.SocketHost}, {"0.0.0.0", "/s", "0.0.0.0"},
	} {
		a := Applier{Bind: strings.Fields(tc.bind)}
		g := fleet.InstanceGoal{Addr: fleet.Addr{Host: "192.0.2.9"}, Adopted: &fleet.Origin{Socket: fleet.Socket{Path: tc.socket}}}
		if got := strings.Join(a.bind(&g), " "); got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}
