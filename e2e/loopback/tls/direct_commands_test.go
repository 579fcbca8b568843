//go:build long

package tls

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// directCommands checks that commands that connect to servers directly work on a TLS-only group.
func directCommands(t *testing.T, topology fleet.Topology) *rig {
	t.Helper()
	r := newRig(t, topology, "")
	r.apply(fleet.TLSOn, "--wait")
	through := r.via(fleet.TLSOn).Server(fleet.Addr{Host: r.Host(9), Port: 7379}, r.Password())
	defer through.Close()
	has := func(key, want string) {
		t.Helper()
		r.WaitState(key+" is "+want, func(fleet.State) bool { got, _, err := through.Get(t.Context(), key); return err == nil && got == want })
	}
	old, password, store := proxytest.Start(t), filepath.Join(t.TempDir(), "password"), t.TempDir()
	errtest.Must(t, os.WriteFile(password, []byte(proxytest.Password), 0o600))
	old.Do("MSET", "a", "imported", "b", "imported", "c", "imported")
	r.Run("import", "main", "--from", "redis://"+old.Addr.String(), "--password-file", password, "--cut-over")
	has("b", "imported")
	if out := r.Run("backup", "main", "--to", store); !strings.Contains(out, "3 keys") {
		t.Errorf("the backup: %s", out)
	}
	errtest.Must(t, through.Set(t.Context(), "b", "changed"))
	r.Run("restore", "main", "--from", store, "--overwrite", "main")
	has("b", "imported")
	errtest.Must(t, through.Set(t.Context(), "b", "changed"))
	r.Run("restore", "main", "--from", store, "--match", "b", "--replace")
	has("b", "imported")
	return r
}

func TestDirectCommandsLong(t *testing.T) {
	t.Parallel()
	directCommands(t, fleet.Sentinel).Run("drill", "failover", "main", "--yes")
}

func TestDirectCommandsOfClusterLong(t *testing.T) {
	t.Parallel()
	r := directCommands(t, fleet.Cluster)
	r.Run("cluster", "rebalance", "main", "--by", "memory", "--yes")
	if out := r.Try("cluster", "rebalance", "main", "--by", "load", "--sample", "200ms", "--yes"); !out.Contains("no slot has any load") {
		t.Errorf("the load of a cluster at rest: %s", out)
	}
}
