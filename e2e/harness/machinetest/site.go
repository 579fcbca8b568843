package machinetest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Site is a set of empty hosts, and a laptop that can log in to them as admin with the key in /root/.ssh. The laptop has
// redfleet, and its package in /root/dist.
type Site struct {
	*Fleet
	Hosts  []*machine.Node
	Laptop *machine.Node
}

// NewSite boots the machines. With o.NoConsul, the hosts have nothing of Consul.
func NewSite(ctx context.Context, t testing.TB, hosts int, o Options) *Site {
	t.Helper()
	o.Nodes, o.Engines = hosts+1, machine.NoEngines
	f := New(ctx, t, o)
	s := &Site{Fleet: f, Hosts: f.Nodes[:hosts], Laptop: f.Nodes[hosts]}
	path := Package(ctx, t)
	deb, err := os.ReadFile(path) //nolint:gosec // built for the test
	errtest.Must(t, err)
	errtest.Must(t, s.Laptop.PutFile(ctx, "/root/dist/"+filepath.Base(path), deb, 0o644))
	key := s.MustType(ctx, t, `dpkg-deb --fsys-tarfile dist/*.deb | tar -xC / ./usr/bin/redfleet
mkdir -p -m 700 .ssh
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
cat .ssh/id_ed25519.pub`)
	f.Each(t, s.Hosts, func(n *machine.Node) error {
		script := `useradd -m -s /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
install -d -o admin -m 700 ~admin/.ssh
echo "$0" >~admin/.ssh/authorized_keys`
		if o.NoConsul {
			script += "\nuserdel consul; rm -r /usr/bin/consul /etc/consul.d /var/lib/consul /etc/systemd/system/consul.service"
		}
		return Try(ctx, n, "sh", "-ec", script, strings.TrimSpace(key))
	})
	return s
}

// Type runs commands in the laptop's home directory.
func (s *Site) Type(ctx context.Context, t testing.TB, script string) machine.Result {
	t.Helper()
	errtest.Must(t, s.Laptop.PutFile(ctx, "/run/typed", []byte("cd\n"+script), 0o600))
	r, err := s.Laptop.Run(ctx, "env", "HOME=/root", "bash", "-e", "/run/typed")
	errtest.Must(t, err)
	return r
}

// MustType is like Type, but fails the test unless the commands succeed, and returns their output.
func (s *Site) MustType(ctx context.Context, t testing.TB, script string) string {
	t.Helper()
	r := s.Type(ctx, t, script)
	if r.Code != 0 {
		t.Fatalf("exit status %d of: %s\n%s%s", r.Code, script, r.Stderr, r.Stdout)
	}
	return r.Stdout
}
