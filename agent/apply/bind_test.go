package apply

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestBindForASocket checks that SocketHost is bound only for an adopted socket, and never twice.
func TestBindForASocket(t *testing.T) {
	for _, tc := range []struct{ bind, socket, want string }{
		{"192.0.2.1", "", "192.0.2.1"}, {"192.0.2.1 ::1", "/s", "192.0.2.1 ::1 " + fleet.SocketHost}, {"0.0.0.0", "/s", "0.0.0.0"},
	} {
		a := Applier{Bind: strings.Fields(tc.bind)}
		g := fleet.InstanceGoal{Addr: fleet.Addr{Host: "192.0.2.9"}, Adopted: &fleet.Origin{Socket: fleet.Socket{Path: tc.socket}}}
		if got := strings.Join(a.bind(Target{Goal: g}), " "); got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

// TestBindAfterAnEdit checks what an instance listens on after the node's bind setting has changed.
func TestBindAfterAnEdit(t *testing.T) {
	for name, c := range map[string]struct {
		node, adopted, file, want string
		open                      bool
	}{
		"its own addresses":          {node: "0.0.0.0", adopted: "address -127.0.0.1", want: "192.0.2.1 -127.0.0.1"},
		"all addresses":              {node: "192.0.2.1", adopted: "* -::*", want: "* -::*"},
		"with a password":            {node: "0.0.0.0", file: "192.0.2.1", want: "0.0.0.0"},
		"open, with a wildcard":      {open: true, node: "0.0.0.0 ::", file: "192.0.2.1 127.0.0.1", want: "192.0.2.1 127.0.0.1"},
		"open, with a new address":   {open: true, node: "192.0.2.1 198.51.100.1", file: "192.0.2.1", want: "192.0.2.1"},
		"open, and narrowed":         {open: true, node: "192.0.2.1", file: "0.0.0.0", want: "192.0.2.1"},
		"open, and unchanged":        {open: true, node: "0.0.0.0", file: "0.0.0.0", want: "0.0.0.0"},
		"open, on a new node":        {open: true, node: "0.0.0.0", want: "192.0.2.1"},
		"open, at a changed address": {open: true, node: "192.0.2.1", file: "192.0.2.7", want: "192.0.2.1"},
	} {
		a := Applier{Bind: strings.Fields(c.node), Hosts: []string{"192.0.2.1"}, DataDir: t.TempDir()}
		target := Target{Goal: fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis}}
		if c.adopted != "" {
			target.Goal.Adopted = &fleet.Origin{Bind: c.adopted}
		}
		if c.open {
			target.Rotated.Users = &fleet.Users{Open: fleet.DefaultOpen}
		}
		if dir := Dir(a.DataDir, target.Goal.ID); c.file != "" {
			errtest.Must(t, os.MkdirAll(dir, 0o700))
			errtest.Must(t, os.WriteFile(filepath.Join(dir, redisConf), []byte("bind "+c.file+"\n"), 0o600))
		}
		if got := strings.Join(a.bind(target), " "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
