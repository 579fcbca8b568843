//go:build integration || long

package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	waitLimit  = 90 * time.Second
	threeNodes = "nodes = [\"n1\", \"n2\", \"n3\"]\n"
)

// wholeVolume matches all that a node stores about its instances. Its identity stays, so that it keeps its session.
func wholeVolume() []string { return []string{"data/*", "state/instances", "state/goal.json"} }

// rig is group main on up to three nodes.
type rig struct {
	*fleettest.Rig
	t *testing.T
	// unmounted maps each missing path to where it is kept.
	unmounted map[string]string
}

func newRig(t *testing.T, spec string) *rig {
	_, address := fleettest.StandIn(t)
	r := &rig{Rig: fleettest.RigOf(fleettest.New(t, &fleettest.Nets{}, address)), t: t}
	r.StartCoordinator(1, nil)
	r.StartAgents(3)
	key := filepath.Join(r.Dir, "proxy.key")
	r.Run("key", "proxy", key)
	r.StartProxy(key, func(*specfile.ProxyConfig) {})
	r.WaitState("the daemons report", func(s fleet.State) bool { return len(s.Reports) == 3 && s.Proxies["p1"].Alive })
	file := r.WriteSpec("[[group]]\nname = \"main\"\nengine = %q\n%s", enginetest.Installed(t).Name, fleettest.FastUnlessSet(spec))
	r.Run("apply", file, "--yes", "--wait", "--timeout", "3m")
	return r
}

// send sends a command to every server, and returns the replies that are no errors.
func (r *rig) send(command ...any) (replies []any) {
	for _, goal := range r.State().Goals {
		for _, g := range goal.Instances {
			if g.Kind != fleet.KindRedis {
				continue
			}
			c := goredis.NewClient(&goredis.Options{Addr: g.Addr.String(), Password: r.Password(), MaxRetries: -1, DialerRetries: 1})
			if reply, err := c.Do(r.t.Context(), command...).Result(); err == nil {
				replies = append(replies, reply)
			}
			_ = c.Close()
		}
	}
	return replies
}

func (r *rig) write() {
	waittest.For(r.t, waitLimit, "a write", func() bool { return len(r.send("SET", "key", "value")) > 0 })
	r.WaitState("the write is known", func(s fleet.State) bool { return s.Groups["main"].Written })
}

// bootWithout cuts the power of all nodes, and starts them without the paths that match.
func (r *rig) bootWithout(patterns ...string) {
	r.PowerOff(1, 2, 3)
	before := r.State().Reports
	r.unmounted = map[string]string{}
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(filepath.Join(r.Dir, "n?", pattern))
		for _, path := range paths {
			r.unmounted[path] = filepath.Join(r.t.TempDir(), "kept")
			errtest.Must(r.t, os.Rename(path, r.unmounted[path]))
		}
	}
	for i := 1; i <= 3; i++ {
		r.Agents[i] = r.StartAgent(i, nil)
	}
	for node, old := range before {
		r.WaitState(node+" reports", func(s fleet.State) bool { return s.Reports[node].Report.Boot != old.Report.Boot })
	}
}

// mount puts the paths back while the nodes run. An agent can create a directory again between the two renames.
func (r *rig) mount() {
	for path, kept := range r.unmounted {
		waittest.NoError(r.t, waitLimit, func() error {
			return errors.Join(os.Rename(path, filepath.Join(r.t.TempDir(), "covered")), os.Rename(kept, path))
		})
	}
}

// waits checks that the group gets no master, and returns the command that its status names.
func (r *rig) waits() []string {
	advice := regexp.MustCompile(`volumes\. .* run this on n(\d): redfleet fence (\S+) --force no-data`)
	r.WaitFor(waitLimit, "the status names a command", func(a fleet.Assessment) bool { return advice.MatchString(a.Reason) })
	time.Sleep(3 * time.Second)
	a := r.WaitFor(waitLimit, "the group still waits", func(a fleet.Assessment) bool { return advice.MatchString(a.Reason) })
	r.t.Log(a.Reason)
	if len(r.send("SET", "key", "other")) > 0 {
		r.t.Fatal("an empty server accepts writes")
	}
	match := advice.FindStringSubmatch(a.Reason)
	node, _ := strconv.Atoi(match[1])
	c := r.AgentConfig(node)
	config := r.WriteFile("agent.toml", fmt.Sprintf(
		"fleet = %q\nnode = %q\naddress = %q\nkey_file = %q\ndata_dir = %q\nstate_dir = %q\nsupervisor = %q\n[consul]\naddress = %q\n",
		c.Fleet, c.Node, c.Address, c.KeyFile, c.DataDir, c.StateDir, c.Supervisor, c.Consul.Address))
	return []string{"fence", match[2], "--force", "no-data", "--yes", "--config", config}
}

// serves waits until the group is healthy, and no goal allows an empty start.
func (r *rig) serves(withData bool) {
	r.t.Helper()
	r.WaitServing(waitLimit)
	if got := r.send("GET", "key"); len(got) > 0 != withData {
		r.t.Fatalf("the servers have %v; want data: %t", got, withData)
	}
	r.WaitState("the permission to start empty has ended", func(s fleet.State) bool {
		for _, goal := range s.Goals {
			for _, g := range goal.Instances {
				if g.StartEmpty != nil {
					return false
				}
			}
		}
		return true
	})
}

// waitsForItsData loses the paths twice. They come back the first time, and an operator gives them up the second time.
func (r *rig) waitsForItsData(patterns ...string) {
	r.write()
	r.send("SAVE")
	r.bootWithout(patterns...)
	r.waits()
	r.mount()
	r.serves(true)
	r.bootWithout(patterns...)
	r.Run(r.waits()...)
	r.serves(false)
}
