//go:build integration || long

package fleettest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/rdbtest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestBootWithBrokenState checks that the fence rejects missing or inconsistent state, explains
// the fix and changes no file.
func TestBootWithBrokenState(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	replica := others(master)[0] // a replica needs no peer's reply to start
	state := f.AgentConfig(replica).StateDir
	goal := filepath.Join(state, "goal.json")
	for name, tc := range map[string]struct {
		spoil func(t *testing.T, c *specfile.AgentConfig) string // returns the file to overwrite with text
		text  string
		id    fleet.InstanceID
		want  []string
	}{
		"no state directory": {func(_ *testing.T, c *specfile.AgentConfig) string { c.StateDir += "-none"; return "" }, "", redisID,
			[]string{"no goal", "systemctl restart redfleet-agent"}},
		"an empty state directory": {func(t *testing.T, c *specfile.AgentConfig) string { c.StateDir = t.TempDir(); return "" }, "", redisID,
			[]string{"no goal", "systemctl restart redfleet-agent"}},
		"a damaged goal": {func(*testing.T, *specfile.AgentConfig) string { return goal }, "{", redisID,
			[]string{"goal.json is damaged", "restart redfleet-agent"}},
		"another machine's goal": {func(_ *testing.T, c *specfile.AgentConfig) string { c.Node = "n9"; return "" }, "", redisID,
			[]string{"comes from another host"}},
		"another fleet's node": {func(*testing.T, *specfile.AgentConfig) string { return filepath.Join(state, "node.json") }, `{"fleet_id": "other"}`, redisID,
			[]string{"mixes files of both"}},
		"an instance that no goal has": {func(*testing.T, *specfile.AgentConfig) string { return "" }, "", "redis-old-6380",
			[]string{"no redis-old-6380 in goal", "redis-main-6379", "systemctl disable"}},
		"a sentinel": {func(*testing.T, *specfile.AgentConfig) string { return "" }, "", sentinelID, []string{"applies only to redis instances"}},
		"no sealed password": {func(*testing.T, *specfile.AgentConfig) string { return filepath.Join(state, "secret-main.json") }, "{}", redisID,
			[]string{"the password of group main", "restart redfleet-agent"}},
		"a key that is gone": {func(_ *testing.T, c *specfile.AgentConfig) string { c.KeyFile += "-none"; return "" }, "", redisID, []string{"key"}},
		"a damaged memory": {func(*testing.T, *specfile.AgentConfig) string { return stateFile(f, replica) }, "{", redisID,
			[]string{"not-ready", "is damaged"}},
		"another group's directory": {func(*testing.T, *specfile.AgentConfig) string {
			return filepath.Join(instanceDir(f, replica, fleet.KindRedis), "identity")
		}, "ffff", redisID,
			[]string{"belongs to group ffff"}},
		"a damaged redis.conf": {func(*testing.T, *specfile.AgentConfig) string { return confFile(f, replica) }, "port 1\n\x00\x00", redisID,
			[]string{"redis.conf is damaged", "move it away"}},
		"an engine that is gone": {func(_ *testing.T, c *specfile.AgentConfig) string { c.RedisServer = "/none"; return "" }, "", redisID,
			[]string{"the engine is not installed"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := f.AgentConfig(replica)
			conf := confFile(f, replica)
			if path := tc.spoil(t, &c); path != "" {
				before := ReadFile(t, path)
				t.Cleanup(func() { _ = os.WriteFile(path, []byte(before), 0o600) })
				errtest.Must(t, os.WriteFile(path, []byte(tc.text), 0o600))
			}
			before := ReadFile(t, conf)
			start, err := boot.Fence(t.Context(), boot.Options{Config: c, Instance: tc.id})
			if err == nil {
				t.Fatalf("the fence let it start: %v", start)
			}
			if !containsAll(err.Error(), tc.want...) {
				t.Errorf("the refusal is %q, want %q in it", err, tc.want)
			}
			if ReadFile(t, conf) != before {
				t.Error("the refused start changed redis.conf")
			}
		})
	}
	start, err := fenceOn(t, f, replica, 0) // the cases left no damage, and a lone replica may start
	wantStart(t, start, err, addrOf(f, master), "as-it-was")
}

// TestBootWhileTheServerRuns checks that running the fence manually changes nothing.
func TestBootWhileTheServerRuns(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	before := ReadFile(t, confFile(f, 1))
	_, err := fenceOn(t, f, 1, 0)
	wantHeld(t, err, "already-running")
	if ReadFile(t, confFile(f, 1)) != before {
		t.Error("the file of a running server was changed")
	}
}

// TestBootOfAUnitThatNeverRan checks that the first-start rule applies to a unit that the agent has
// never started.
func TestBootOfAUnitThatNeverRan(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter) // keeps the sentinels young
	for _, path := range []string{stateFile(f, master), confFile(f, master)} {
		errtest.Must(t, os.Remove(path))
	}
	_, err := fenceOn(t, f, master, 0)
	wantHeld(t, err, "no-majority")
	if !strings.Contains(err.Error(), "it is new on this node") {
		t.Errorf("it was not taken for a new one: %v", err)
	}
	startUnit(t, f, 1, sentinelID)
	startUnit(t, f, 2, sentinelID)
	start, err := fenceOn(t, f, master, servingTimeout) // it still has its data
	wantStart(t, start, err, fleet.Addr{}, "young-sentinels")
	if !strings.Contains(ReadFile(t, stateFile(f, master)), `"started": true`) {
		t.Error("the start was not remembered")
	}
}

// TestBootWithAnOutdatedRole checks that the fence does not trust a role left in redis.conf by
// an interrupted start.
func TestBootWithAnOutdatedRole(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	replica := others(master)[0]
	var lines []string
	for line := range strings.Lines(ReadFile(t, confFile(f, replica))) {
		if !strings.HasPrefix(line, "replicaof ") {
			lines = append(lines, line)
		}
	}
	errtest.Must(t, os.WriteFile(confFile(f, replica), []byte(strings.Join(lines, "")), 0o600))
	_, err := fenceOn(t, f, replica, 0)
	wantHeld(t, err, "no-majority")
	startUnit(t, f, 1, sentinelID)
	startUnit(t, f, 2, sentinelID)
	start, err := fenceOn(t, f, replica, servingTimeout)
	wantStart(t, start, err, addrOf(f, master), "follow")
	if !strings.Contains(ReadFile(t, confFile(f, replica)), "\nreplicaof "+f.Host(master)+" 6379\n") {
		t.Error("the role was not written")
	}
}

// replaceAOFWithSnapshot replaces a server's AOF with a snapshot.
func replaceAOFWithSnapshot(t *testing.T, dir string) {
	t.Helper()
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "appendonlydir")))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte(rdbtest.RDB("kept")), 0o600))
}

// TestBootInterrupted checks that a fence interrupted at any effect starts nothing, and that the next
// run makes the same decision.
func TestBootInterrupted(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, longDownAfter)
	withoutPosition(t, f, master) // otherwise it would wait for the replicas, whose data is newer than the snapshot below
	errCut := errors.New("cut")
	reached := map[effect.Label]int{}
	for _, label := range boot.Labels() {
		for _, at := range []effect.Point{effect.Before, effect.After} {
			// Force a rewrite of the file once the sentinels report the role.
			conf := strings.ReplaceAll(ReadFile(t, confFile(f, master)), "\nreplica-read-only yes\n", "\nreplica-read-only no\n")
			errtest.Must(t, os.WriteFile(confFile(f, master), []byte(conf), 0o600))
			if label == apply.LabelBegin { // data that the server would ignore
				replaceAOFWithSnapshot(t, instanceDir(f, master, fleet.KindRedis))
			}
			node, wait := master, servingTimeout // for the sentinels to start
			if label == apply.LabelHold {
				node = others(master)[0]
			}
			if label == boot.LabelDown {
				wait = time.Second
			} else if reached[boot.LabelDown] == 2 && reached[boot.LabelClear] == 0 && at == effect.Before {
				startUnit(t, f, 1, sentinelID)
				startUnit(t, f, 2, sentinelID)
			}
			_, err := boot.Fence(t.Context(), boot.Options{Config: f.AgentConfig(node), Instance: redisID, Wait: wait,
				Hook: func(_ context.Context, l effect.Label, p effect.Point) error {
					if l == label && p == at {
						reached[l]++
						return errCut
					}
					return nil
				}})
			if !errors.Is(err, errCut) {
				t.Fatalf("%s %s: the fence gave %v", at, label, err)
			}
		}
	}
	for _, label := range boot.Labels() {
		if reached[label] != 2 {
			t.Errorf("%s was interrupted %d times, want before and after", label, reached[label])
		}
	}
	start, err := fenceOn(t, f, master, servingTimeout)
	wantStart(t, start, err, fleet.Addr{}, "young-sentinels")
	if !strings.Contains(ReadFile(t, confFile(f, master)), "\nreplica-read-only yes\n") {
		t.Error("after the cuts the file is not what it should be")
	}
}

// withoutPosition makes the files of a stopped server look like those of an earlier release.
func withoutPosition(t *testing.T, f *Fleet, i int) {
	t.Helper()
	errtest.Must(t, os.Remove(filepath.Join(instanceDir(f, i, fleet.KindRedis), "position.json")))
	errtest.Must(t, os.Remove(strings.TrimSuffix(stateFile(f, i), ".json")+".copies.json"))
}
