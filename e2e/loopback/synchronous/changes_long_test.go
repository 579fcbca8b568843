//go:build long

package synchronous

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// shortTimeouts is for tests in which Sentinel has to notice a failure.
const shortTimeouts = `{ down_after = "6s", lost_after = "5s", failover_timeout = "5s" }`

func TestLevelChangesLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["durability"], r.spec["sentinel"] = `"fast"`, shortTimeouts
	r.create()
	turnOn := func() {
		r.setLevel(fleet.Synchronous)
		r.waitInSync(1, 2, 3)
	}
	r.planned("level-on", turnOn)
	r.planned("switchover", r.switchover)
	r.planned("level-off", func() { r.setLevel(fleet.Fast) })

	master, replicas := r.roles() // without load, since this failover could lose writes
	r.PowerOff(master)
	r.waitMaster(replicas...)
	r.powerOn(master)
	r.WaitServing(waitLimit)

	r.planned("level-on-again", turnOn)
	r.fault("crash", r.crashMaster)
}

// TestFormerSiteLong turns the level on with a rollout, in a group that has had a standby site and so keeps its site state.
func TestFormerSiteLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["durability"], r.spec["site"] = `"fast"`, fmt.Sprintf("{ servers = [%q] }", r.Host(7))
	r.create()
	delete(r.spec, "site")
	r.spec["config"] = "{ databases = 32 }"
	r.planned("level-on-with-restart", func() {
		r.set("durability", `"synchronous"`)
		if status := r.Run("status", "main"); !strings.Contains(status, "in-sync set: n") {
			t.Errorf("apply has returned before the level is in effect:\n%s", status)
		}
	})
	r.planned("switchover", r.switchover)
	r.fault("crash", r.crashMaster)
	r.fault("all-down-and-disk-lost", r.losePowerAndDisk)
}

func TestFiveServersLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.create()
	r.planned("grow", func() {
		r.set("nodes", `["n1", "n2", "n3", "n4", "n5"]`)
		r.waitInSync(1, 2, 3, 4, 5)
	})
	r.fault("two-down", func() {
		master, replicas := r.roles()
		r.PowerOff(master, replicas[0])
		r.waitInSync(replicas[1:]...)
		r.load.waitProgress()
		r.powerOn(master, replicas[0])
		r.waitInSync(1, 2, 3, 4, 5)
	})
	r.planned("shrink", func() {
		master, replicas := r.roles()
		r.set("nodes", fmt.Sprintf("[%q, %q, %q]", node(master), node(replicas[0]), node(replicas[1])))
		r.waitInSync(master, replicas[0], replicas[1])
	})
	r.fault("crash", r.crashMaster)
}

func TestMaintenanceLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.create()
	for i := range 2 {
		r.planned("switchover-to", func() {
			_, replicas := r.roles()
			r.Run("failover", "main", "--to", node(replicas[1-i]), "--yes")
			r.waitMaster(replicas[1-i])
		})
	}
	r.planned("rolling-restart", r.restart)
	r.planned("drain", func() {
		master, replicas := r.roles()
		r.Run("drain", node(master))
		r.waitMaster(replicas...)
		r.PowerOff(master)
		r.waitInSync(replicas...)
		r.load.waitProgress()
		r.powerOn(master)
		r.Run("undrain", node(master))
		r.waitInSync(1, 2, 3)
	})
	r.planned("replace-master", func() {
		master, replicas := r.roles()
		r.Run("node", "remove", node(master), "--replace-with", "n4", "--failover", "--yes", "--wait", "--timeout", "3m")
		r.waitInSync(append(replicas, 4)...)
	})
	r.fault("replace-dead-master", func() {
		master, replicas := r.roles()
		r.PowerOff(master)
		r.waitMaster(replicas...)
		r.waitInSync(replicas...)
		r.Run("node", "remove", node(master), "--replace-with", "n5", "--yes", "--wait", "--timeout", "3m")
		r.waitInSync(append(replicas, 5)...)
		delete(r.Agents, master)
	})
	r.fault("crash", r.crashMaster)
}

func (r *rig) restart() {
	r.Run("restart", "main", "--yes", "--wait", "--timeout", "3m", "--soak", "1s", "--skip-gate", hostGates)
}

func TestSecurityLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	rotate := func(flags ...string) {
		r.Run(append([]string{"credentials", "rotate", "main", "--grace", "0", "--yes", "--wait", "--timeout", "3m"}, flags...)...)
		r.password = r.Run(append([]string{"credentials", "show", "main"}, flags...)...)
	}
	r.planned("rotation", func() { rotate() })
	r.planned("users", func() {
		r.spec["own_users"] = "true"
		r.set("user", `[{ name = "shop", commands = ["+@read", "+@write", "+@connection"], keys = ["~w:*"] }]`)
	})
	r.planned("rotation-with-own-users", func() { rotate() })
	r.user, r.password = "shop", r.Run("credentials", "show", "main", "--user", "shop")
	r.planned("user-rotation", func() { rotate("--user", "shop") })
	r.planned("tls-both", func() { r.set("tls", `"both"`) })
	r.useTLS()
	r.planned("switchover", r.switchover)
	r.planned("tls-on", func() { r.set("tls", `"on"`) })
	r.planned("rolling-restart", r.restart)
	r.fault("crash", r.crashMaster)
	r.tls = nil
	r.planned("tls-off", func() { r.set("tls", `"off"`) })
}

// useTLS issues a certificate for new clients.
func (r *rig) useTLS() {
	dir := filepath.Join(r.Dir, "certificates")
	r.Run("tls", "issue", "main", "shop", "--wait", "--out", dir)
	certificate, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	errtest.Must(r.t, err)
	r.tls = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	r.tls.RootCAs.AppendCertsFromPEM([]byte(fleettest.ReadFile(r.t, filepath.Join(dir, "ca.pem"))))
}

func TestEngineUpgradeLong(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3, engine)
			r.create()
			name, version, _ := strings.Cut(engine, "-")
			r.planned("upgrade", func() { r.set("engine", fmt.Sprintf("{ name = %q, version = %q }", name, version)) })
			if running, _ := r.State().RunningEngine("n1", "main"); running.Version != version {
				t.Fatalf("n1 runs %v", running)
			}
			r.planned("switchover", r.switchover)
			r.fault("crash", r.crashMaster)
			r.planned("sentinel-failover", func() { r.sentinelFailover() })
			if name == "valkey" {
				r.planned("sentinel-failover-coordinated", func() { r.sentinelFailover("COORDINATED") })
			}
		})
	}
}

// sentinelFailover checks that a manual SENTINEL FAILOVER changes no role.
func (r *rig) sentinelFailover(options ...any) {
	ctx, sentinel := r.t.Context(), r.direct(1, fleet.DefaultSentinelPort)
	r.keepsRoles(func() {
		waittest.NoError(r.t, waitLimit, func() error {
			return sentinel.Do(ctx, append([]any{"SENTINEL", "FAILOVER", "main"}, options...)...).Err()
		})
		waittest.For(r.t, waitLimit, "the sentinel gives up", func() bool {
			entry, err := sentinel.Do(ctx, "SENTINEL", "MASTER", "main").Result()
			return err == nil && !strings.Contains(fmt.Sprint(entry), "failover_in_progress")
		})
	})
}
