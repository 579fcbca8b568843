//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	zoneLabel  = "topology.kubernetes.io/zone"
	memberUIDs = "get pods " + memberPods + " --output=jsonpath={.items[*].metadata.uid}"
	// returnAfter is the shortest that a resource accepts.
	returnAfter = 5 * time.Second
)

// zoneOf returns the zone with which the harness labels a node.
func zoneOf(node string) string { return "z" + strings.TrimPrefix(node, "n") }

func removeZoneLabels(t *testing.T) (restore func()) {
	kubectl(t, "label nodes --all %s-", zoneLabel)
	return undo(t, func() {
		for _, node := range kube.Nodes() {
			kubectl(t, "label node %s %s=%s", node, zoneLabel, zoneOf(node))
		}
	})
}

func otherMember(member string) string {
	if member == "shop-1" {
		return "shop-2"
	}
	return "shop-1"
}

func (g *group) awaitMaster(member string) {
	g.t.Helper()
	g.awaitOutput(member, "get redisgroup/shop --output=jsonpath={.status.master}")
}

// holdsMaster fails if the master leaves a member within a time.
func (g *group) holdsMaster(member string, within time.Duration) {
	g.t.Helper()
	for began := time.Now(); time.Since(began) < within; time.Sleep(time.Second) {
		if master := g.resource().Status.Master; master != member && master != "" {
			g.t.Fatalf("the master moved from %s to %s", member, master)
		}
	}
}

// awaitAnnouncedZone waits until a member's server announces a zone.
func (g *group) awaitAnnouncedZone(member, zone string) {
	g.t.Helper()
	client := g.connect(g.options(member))
	g.await(func() error {
		config, err := client.ConfigGet(g.t.Context(), "availability-zone").Result()
		if err == nil && config["availability-zone"] != zone {
			return fmt.Errorf("%s has %v, want the zone %q", member, config, zone)
		}
		return err
	})
}

// awaitReadsFrom waits until a member serves ten new connections in a row from a node to the Service's read port.
func (g *group) awaitReadsFrom(node, member string) {
	g.t.Helper()
	ctx, server, options := g.t.Context(), g.connect(g.options(member)), g.options("shop")
	options.Addr, options.Dialer = strings.Replace(options.Addr, ":6379", ":6380", 1), cluster.Dialer(node)
	served := func() (calls int) {
		info, err := server.Info(ctx, "commandstats").Result()
		errtest.Must(g.t, err)
		_, _ = fmt.Sscanf(infoField(info, "cmdstat_hlen"), "calls=%d", &calls) // absent before the first call
		return calls
	}
	g.await(func() error {
		before := served()
		for range 10 {
			client := g.connect(options)
			if err := errors.Join(client.HLen(ctx, "absent").Err(), client.Close()); err != nil {
				return err
			}
		}
		if n := served() - before; n != 10 {
			return fmt.Errorf("%s served %d of 10 reads from %s", member, n, node)
		}
		return nil
	})
}

// The settings are turned on for a running group, while the nodes have no zone labels.
func TestZones(t *testing.T) {
	const base = "image: 'localhost/valkey:9', engine: valkey, proxies: 3, requireSeparateNodes: true"
	g := startGroup(t, base)
	members, first := g.kubectl(memberUIDs), g.master()
	home := otherMember(first)
	homeNode := g.nodeOf(home)
	restoreLabels := removeZoneLabels(t)
	errtest.Must(t, g.apply(fmt.Sprintf("%s, preferredMaster: {zone: %s, returnAfter: %s}, announceZone: true, "+
		"preferLocalReads: true, trafficDistribution: PreferClose, %s", base, zoneOf(homeNode), returnAfter,
		"proxyTemplate: {spec: {topologySpreadConstraints: [{topologyKey: kubernetes.io/hostname, maxSkew: 1, "+
			"whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [pod-template-hash], "+
			"labelSelector: {matchLabels: {app.kubernetes.io/component: proxy}}}]}}")))
	g.awaitMessage("SpecWarnings", zoneLabel+" is missing on n1, n2 and n3")
	g.awaitSettled(3)
	g.awaitAnnouncedZone(home, "")
	g.awaitService()
	w := g.startWriter(workload{})

	restoreLabels()
	g.awaitMaster(home)
	g.kubectl("annotate service/shop relabelled=true") // a Node's new label does not update the endpoints' zones
	for _, member := range g.members() {
		g.awaitAnnouncedZone(member, zoneOf(g.nodeOf(member)))
		g.awaitReadsFrom(g.nodeOf(member), member)
	}

	g.await(func() error { _, err := g.plugin("shop failover shop --to %s --yes", first); return err })
	g.awaitMaster(first)
	g.holdsMaster(first, 3*returnAfter) // the wait has doubled once
	status, err := g.plugin("shop status shop")
	if t.Log(status); err != nil || !strings.Contains(status, zoneOf(homeNode)) || !strings.Contains(status, "--release") {
		t.Errorf("the status lacks the zone or the operator's choice: %v", err)
	}
	_, err = g.plugin("shop failover shop --release --yes")
	errtest.Must(t, err)
	g.awaitMaster(home)

	uncordon := cordon(t, homeNode)
	g.await(func() error {
		if status, err := g.plugin("shop status shop"); err != nil || !strings.Contains(status, "cordoned") {
			return fmt.Errorf("the status does not say what keeps the master away: %s: %w", status, err)
		}
		return nil
	})
	away := g.master()
	if g.holdsMaster(away, 5*returnAfter); away == home { // it has doubled twice
		t.Error("the master is on the cordoned node")
	}
	uncordon()
	g.awaitMaster(home)

	w.finish("zones", time.Second)
	if now := g.kubectl(memberUIDs); now != members {
		t.Errorf("the members' pods changed from %s to %s", members, now)
	}
}
