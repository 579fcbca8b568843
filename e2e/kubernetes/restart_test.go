//go:build e2e

package kubernetes

import (
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spotahome/redis-operator#550
func TestGroupsSwapPodAddresses(t *testing.T) {
	groups := []*group{startGroup(t, redis8), startGroup(t, redis8)}
	addresses := []map[string]netip.Addr{{}, {}} // of each group, by node
	for i, g := range groups {
		g.awaitService()
		errtest.Must(t, g.connect(g.options("shop")).Set(t.Context(), g.namespace, 1, 0).Err())
		for _, member := range g.members() {
			addresses[i][g.nodeOf(member)] = netip.MustParseAddr(g.podAddress(member))
		}
	}
	start := stopOperator(t) // it would undo the scaling
	for _, g := range groups {
		g.kubectl("scale statefulsets --all --replicas=0")
		g.kubectl("wait --for=delete pods %s --timeout=%s", memberPods, timeout)
	}
	for i, g := range groups {
		for node, address := range addresses[1-i] {
			errtest.Must(t, cluster.SetNextPodAddress(node, address))
		}
		g.kubectl("scale statefulsets --all --replicas=1")
		g.awaitPods(3)
	}
	start()
	for i, g := range groups {
		g.awaitSettled(3)
		for _, member := range g.members() {
			if got, want := g.podAddress(member), addresses[1-i][g.nodeOf(member)]; got != want.String() {
				t.Errorf("%s has the address %s, not the other group's %s", member, got, want)
			}
			keys, err := g.connect(g.options(member)).Keys(t.Context(), "*").Result()
			if !slices.Equal(keys, []string{g.namespace}) {
				t.Errorf("%s in %s has the keys %q: %v", member, g.namespace, keys, err)
			}
		}
		if _, err := g.plugin("shop verify"); err != nil { // fails if a sentinel knows a foreign sentinel or replica
			t.Error(err)
		}
	}
	t.Log("kube case=addresses-swapped")
}

func (g *group) podAddress(member string) string {
	g.t.Helper()
	return g.kubectl("get pod/%s-0 --output=jsonpath={.status.podIP}", member)
}

// bitnami/charts#17047
func TestAllNodesRebooted(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	w.Stop()
	g.awaitReplication()
	var boots []func()
	for _, node := range kube.Nodes() {
		boots = append(boots, powerOff(t, node))
	}
	for _, boot := range boots {
		boot()
	}
	var isMaster []func() bool
	for _, member := range g.members() {
		options := g.options(member)
		options.DialTimeout = 100 * time.Millisecond
		client := g.connect(options)
		isMaster = append(isMaster, func() bool { return infoField(client.Info(t.Context(), "replication").Val(), "role") == "master" })
	}
	masters, done := map[int]bool{}, make(chan struct{})
	stop := undo(t, func() { done <- struct{}{} })
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
			}
			for i := range isMaster {
				if isMaster[i]() {
					masters[i] = true
				}
			}
		}
	}()
	g.awaitSettled(3)
	g.awaitService()
	if stop(); len(masters) != 1 {
		t.Errorf("%d members were master after the boot", len(masters))
	}
	w.report("all-rebooted", 0)
}

// OT-CONTAINER-KIT/redis-operator#1779
func TestPodsDeletedInTurn(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	for _, member := range g.members() {
		uncordon := cordon(t, g.nodeOf(member))
		g.delete("pod/%s-0", member)
		g.await(func() error {
			if r := g.resource(); r.condition("Ready").Status != "False" || r.Status.Health != "degraded" {
				return fmt.Errorf("without %s, the resource is %+v", member, r)
			}
			return nil
		})
		uncordon()
		g.awaitSettled(3)
	}
	w.finish("deleted-in-turn", time.Second)
}

// spotahome/redis-operator#95: the master is back, and empty, before a sentinel considers it down.
func TestMasterWithoutPersistenceKilled(t *testing.T) {
	g := startGroup(t, redis8+`, downAfter: 20s, config: {appendonly: "no", save: ""}`)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	const container = "get pod/%s-0 --output=jsonpath={.status.containerStatuses[0].%s}"
	id := strings.TrimPrefix(g.kubectl(container, master, "containerID"), "containerd://")
	began := time.Now()
	errtest.Must(t, cluster.Ctr(t.Context(), g.nodeOf(master), "tasks", "kill", "--signal=SIGKILL", id))
	g.kubectl("wait pod/%s-0 --for=jsonpath={.status.containerStatuses[0].restartCount}=1", master)
	restarted := took("restart", began, 20*time.Second)
	w.awaitWrites()
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finish("no-persistence", 0, restarted)
}

// bitnami/charts#4935: a replica loads its data for longer than the liveness probe's limit of a minute.
func TestLongLoad(t *testing.T) {
	g := startGroup(t, redis8+`, config: {key-load-delay: 100000, loading-process-events-interval-bytes: 1024}`)
	w := g.startWriter(workload{})
	master := g.master()
	replica := slices.DeleteFunc(g.members(), func(member string) bool { return member == master })[0]
	pipe := g.connect(g.options("shop")).Pipeline()
	for n := range 2000 {
		pipe.Set(t.Context(), fmt.Sprint("large:", n), strings.Repeat(rand.Text(), 50), 0)
	}
	_, err := pipe.Exec(t.Context())
	errtest.Must(t, err)
	g.awaitReplication()
	loading := g.connect(g.options(replica))
	errtest.Must(t, loading.BgRewriteAOF(t.Context()).Err()) // with this delay, the server responds only while it loads the base file
	g.await(func() error {
		if info, err := loading.Info(t.Context(), "persistence").Result(); infoField(info, "aof_rewrite_in_progress") != "0" {
			return fmt.Errorf("the rewrite has not ended: %w", err)
		}
		return nil
	})
	g.delete("pod/%s-0", replica)
	isLoading := func() error {
		if info, err := loading.Info(t.Context(), "persistence").Result(); infoField(info, "loading") != "1" {
			return fmt.Errorf("%s is not loading: %w", replica, err)
		}
		return nil
	}
	g.await(isLoading)

	options := g.options("shop")
	options.Addr = strings.Replace(options.Addr, ":6379", ":6380", 1)
	for began := time.Now(); time.Since(began) < 80*time.Second; time.Sleep(2 * time.Second) {
		errtest.Must(t, g.connect(options).Get(t.Context(), key(0)).Err())
		const status = "jsonpath={.status.containerStatuses[0].ready},{.status.containerStatuses[0].restartCount}"
		if got := g.kubectl("get pod/%s-0 --output=%s", replica, status); got != "false,0" {
			t.Fatalf("the readiness and restart count of a loading pod are %s", got)
		}
	}
	errtest.Must(t, isLoading())
	errtest.Must(t, loading.ConfigSet(t.Context(), "key-load-delay", "0").Err())
	errtest.Must(t, g.apply(redis8+", soak: 1s"))
	g.awaitSettled(3)
	w.finish("long-load", 0)
}
