package systemd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSocketFiles checks that the units omit the node's address, which may be reassigned.
func TestSocketFiles(t *testing.T) {
	g := fleet.InstanceGoal{ID: "redis-main-6379", Addr: fleet.Addr{Host: "192.0.2.1", Port: 6379}, Adopted: &fleet.Origin{Socket: fleet.Socket{Path: "/run/r.sock", Mode: 0o770}}}
	files, err := socketFiles(g, "/moved")
	if all := fmt.Sprint(files); err != nil || strings.Contains(all, g.Addr.Host) || !strings.Contains(all, fleet.SocketHost+":6379") || !strings.Contains(all, "SocketMode=0770") {
		t.Errorf("%s, %v", all, err)
	}
}

// TestUntracked checks the detection of units whose exit systemd would not notice.
func TestUntracked(t *testing.T) {
	for _, tc := range []struct {
		kind, active string
		pid          uint32
		want         bool
	}{{"forking", "active", 7, false}, {"forking", "activating", 0, false}, {"simple", "active", 0, true}, {"oneshot", "activating", 7, true}} {
		if got := unitOf("u", map[string]any{"Type": tc.kind, "ActiveState": tc.active, "MainPID": tc.pid}).Untracked; got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}
