//go:build e2e

package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The master returns with an empty volume, sooner than Sentinel would replace it.
func TestMasterVolumeLost(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	g.loseVolumes(master)
	w.awaitWrites()
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finish("volume-lost", 0)
}

// Only the replica on the client's node keeps its data. The group stops, because most sentinels have lost their files,
// until the command in the guide starts one.
func TestTwoVolumesLost(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	w.Stop()
	g.awaitReplication()
	lost := slices.DeleteFunc(g.members(), func(member string) bool { return g.nodeOf(member) == g.clientNode })
	g.loseVolumes(lost...)
	g.awaitMessage("Ready", "no-majority")
	for _, member := range lost {
		if g.connect(g.options(member)).Ping(t.Context()).Err() == nil {
			t.Errorf("%s has started without its data", member)
		}
	}
	message := g.resource().condition("Ready").Message
	g.await(func() error { // the pod may still be starting
		_, err := g.plugin("--member %s shop fence sentinel-shop-26379 --force no-majority --yes", lost[0])
		return err
	})
	g.awaitSettled(3)
	g.awaitService()
	w.report("two-volumes-lost", 0, fmt.Sprintf("message=%q", message))
}

func TestAllVolumesLost(t *testing.T) {
	g := startGroup(t, redis8)
	g.startWriter(workload{}).Stop()
	g.kubectl("delete persistentvolumeclaims --all --wait=false")
	g.delete("pods %s", memberPods)
	g.await(func() error {
		r := g.resource()
		if r.condition("Ready").Status != "False" || r.Status.Health != "down" {
			return fmt.Errorf("the resource is %+v", r)
		}
		return nil
	})
	options := g.options("shop")
	options.ReadTimeout = time.Second
	client := g.connect(options)
	for began := time.Now(); time.Since(began) < 6*downAfter; time.Sleep(200 * time.Millisecond) {
		if client.Set(t.Context(), "after", 1, 0).Err() == nil {
			t.Fatal("an empty master accepted a write")
		}
	}
	ready := g.resource().condition("Ready")
	if ready.Status != "False" || ready.Message == "" {
		t.Errorf("the condition is %+v", ready)
	}
	t.Logf("kube case=all-volumes-lost message=%q", ready.Message)

	g.awaitMessage("Ready", "--force no-data")
	_, advice, _ := strings.Cut(g.resource().condition("Ready").Message, "kubectl redfleet ")
	_, err := g.plugin("%s --yes", strings.TrimSuffix(advice, "."))
	errtest.Must(t, err)
	g.awaitSettled(3)
	g.startWriter(workload{}).finish("started-empty", 0)
}

// loseVolumes powers the members' nodes off, and boots them again with the members' volumes empty.
func (g *group) loseVolumes(members ...string) {
	g.t.Helper()
	volumes := map[string]string{} // by node
	for _, member := range members {
		volumes[g.nodeOf(member)] = g.kubectl("get pvc/data-%s-0 --output=jsonpath={.spec.volumeName}", member)
	}
	var boots []func()
	for node, volume := range volumes {
		boots = append(boots, powerOff(g.t, node))
		errtest.Must(g.t, cluster.WipeVolume(volume))
	}
	for _, boot := range boots {
		boot()
	}
}

// awaitReplication waits until both replicas have all earlier writes.
func (g *group) awaitReplication() {
	g.t.Helper()
	pipe := g.connect(g.options("shop")).Pipeline()
	pipe.Set(g.t.Context(), "barrier", 1, 0)
	wait := pipe.Do(g.t.Context(), "WAIT", 2, 15000)
	if _, err := pipe.Exec(g.t.Context()); err != nil || wait.Val() != int64(2) {
		g.t.Fatalf("WAIT returned %v: %v", wait.Val(), err)
	}
}
