//go:build long

package page

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const downRow = `[data-outage][data-stage="down"]`

// newOutageSite starts a lab, whose only coordinator is on n1. A failed test logs the history.
func newOutageSite(t *testing.T, flags ...string) *site {
	t.Helper()
	s := newSite(t, flags...)
	t.Cleanup(func() {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			t.Log(fleettest.Exec(s.Command(ctx, "events")), fleettest.Exec(s.Command(ctx, "replay", "main", "--list")))
		}
	})
	return s
}

func (s *site) awaitServing(group string) {
	s.t.Helper()
	s.until(group+" is serving", func() bool { return s.group(group).State == fleet.GroupServing })
}

// kill returns the time at which the command ended.
func (s *site) kill(args ...string) time.Time {
	s.Run(append([]string{"lab", "kill"}, args...)...)
	return time.Now()
}

// checkRows waits until all of a group's outages are over, and compares the page and the command line with their states, newest first.
func (s *site) checkRows(group string, want ...string) {
	s.t.Helper()
	s.Await(pagetest.Has(`.pill[data-state="serving"]`) + "&&!" + pagetest.Has(`[data-outage="ongoing"]`))
	shown := pagetest.Eval[[]string](s.Page, `[...document.querySelectorAll('[data-outage]')].map((row) => row.dataset.stage)`)
	var listed []string
	for _, o := range slices.Backward(document[inspect.FailoverList](s, "replay", group, "--list").Outages) {
		listed = append(listed, string(o.State))
	}
	if !slices.Equal(shown, want) || !slices.Equal(listed, want) {
		s.t.Errorf("the page has the outages %q and the command line %q, want %q", shown, listed, want)
	}
}

// openReplay follows a row's link, and returns the text version of the replay.
func (s *site) openReplay(row string) string {
	s.t.Helper()
	s.Click(row + " a.replay")
	s.Await(pagetest.Has("pre.spec"))
	return pagetest.Eval[string](s.Page, "document.querySelector('pre.spec').textContent")
}

// loseTheLeader kills n1 for so long that no coordinator sees the failover, and opens a group's view afterwards.
func (s *site) loseTheLeader(group string) (killed time.Time) {
	s.t.Helper()
	s.Visit("about:blank") // n1 serves the page
	killed = s.kill("n1")
	time.Sleep(26 * time.Second)
	s.Run("lab", "start", "n1")
	s.awaitServing(group)
	s.Visit(s.url + "#/group/" + group)
	return killed
}

const synchronousGroup = `
[[group]]
name = "orders"
nodes = ["n1", "n2", "n3"]
port = 6380
durability = "synchronous"
sentinel = { port = 26380 }
`

// TestOutageWithoutALeaderLong kills the node of two masters and of the leading coordinator.
func TestOutageWithoutALeaderLong(t *testing.T) {
	t.Parallel()
	s := newOutageSite(t, "--proxy")
	s.Run("apply", s.AppendFile("spec.toml", synchronousGroup), "--yes", "--wait")
	clients := map[string]*writingClient{}
	for _, group := range []string{"main", "orders"} {
		if s.master(group) != "n1" {
			s.Run("failover", group, "--to", "n1", "--yes")
		}
		g := s.group(group)
		clients[group] = s.startWriting(group, "n", g.Master, g.Replicas)
	}
	killed := s.loseTheLeader("main")
	for group, client := range clients {
		s.Go("#/group/" + group)
		s.checkRows(group, "down")
		s.checkOutage(downRow, killed, client)
		if text := s.openReplay(downRow); !strings.Contains(text, "moved from n1") {
			t.Errorf("the replay of %s is not that of the crash:\n%s", group, text)
		}
	}
}

// TestOutageOfAClusterLong follows a crash with the switchovers of a rebalancing, an operator, a drain and a restart.
func TestOutageOfAClusterLong(t *testing.T) {
	t.Parallel()
	s := newOutageSite(t, "--topology", "cluster")
	shards := s.group("main").Shards
	shard := shards[slices.IndexFunc(shards, func(s fleet.ShardStatus) bool { return s.Master.Node == "n1" })]
	master, key := s.connect("main", shard.Master.Addr), ""
	for n := 0; key == "" || master.Incr(t.Context(), key).Err() != nil && n < 100; n++ {
		key = fmt.Sprint("n", n)
	}
	client := s.startWriting("main", key, shard.Master, shard.Replicas)
	killed := s.loseTheLeader("main")
	const failovers = `[aria-label="Failovers"]`
	s.Await(pagetest.HasText(failovers, "automatic switchover, by the coordinator, to bring masters apart"))
	s.checkRows("main", "down")
	s.checkOutage(downRow, killed, client)
	if text := s.openReplay(downRow); !strings.Contains(text, "moved from n1") || strings.Contains(text, "switchover") {
		t.Errorf("the replay is not that of the crash:\n%s", text)
	}

	s.Go("#/group/main")
	for _, step := range []struct{ command, want string }{
		{"drain n2", "drain of n2, by "},
		{"undrain n2", ""},
		{"restart main --soak 1s --wait --yes", "rolling restart, by "},
		{"failover main --shard 1 --yes", "redfleet failover, by "},
	} {
		before := time.Now()
		s.Run(strings.Fields(step.command)...)
		s.until(step.command+" explains its switchovers", func() bool {
			events := slices.DeleteFunc(document[inspect.EventList](s, "events", "main").Events, func(e inspect.Event) bool {
				return e.Kind != fleet.EventFailover || e.At.Before(before)
			})
			return step.want == "" || slices.ContainsFunc(events, func(e inspect.Event) bool { return strings.HasPrefix(e.Why, step.want) })
		})
		s.Await(pagetest.HasText(failovers, step.want) + "&&!" + pagetest.HasText(failovers, "operation 0"))
		if step.command != "drain n2" { // a drain degrades the cluster
			s.awaitServing("main")
		}
	}
	s.checkRows("main", "down")
	if n := strings.Count(s.Run("events", "main"), "Redis Cluster promoted a replica"); n != 1 {
		t.Errorf("%d failovers look like a crash, want 1", n)
	}
}

// TestOutageCausesLong refuses writes for memory, and then loses a replica's node before the master crashes.
func TestOutageCausesLong(t *testing.T) {
	t.Parallel()
	s := newOutageSite(t)
	g := s.group("main")
	client, master := s.startWriting("main", "n", g.Master, g.Replicas), s.connect("main", g.Master.Addr)
	s.Go("#/group/main")
	limit := master.ConfigGet(t.Context(), "maxmemory").Val()["maxmemory"]
	errtest.Must(t, master.ConfigSet(t.Context(), "maxmemory", "1").Err())
	filled := time.Now()
	const refusingRow = `[data-outage][data-stage="refusing"]`
	s.Await(pagetest.HasText(refusingRow, "writes refused for 10 s"))
	errtest.Must(t, master.ConfigSet(t.Context(), "maxmemory", limit).Err())
	s.checkRows("main", "refusing")
	s.checkOutage(refusingRow, filled, client)
	checkCondition(t, s.Page, "it names the cause", pagetest.HasText(refusingRow, "memory is full"))

	replica := g.Replicas[slices.IndexFunc(g.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node != "n1" })].Node
	lost := s.kill(replica)
	s.Screen(375, 740, "dark")
	s.Go("#/")
	s.checkTime(`[data-group="main"] [data-unhealthy]`, lost)
	s.Await(pagetest.HasText("main", "First step: "))
	checkPhoneWidth(t, s.Page, "#/", "#/nodes")
	s.checkTime(fmt.Sprintf(`[data-node=%q] [data-title="Offline since"]`, replica), lost)
	checkCondition(t, s.Page, "a healthy node has no time", "!"+pagetest.Has(`[data-node="n1"] time`))
	if since := s.node(replica).OfflineSince; since.Sub(lost).Abs() > 4*time.Second {
		t.Errorf("%s was killed at %s, but the command line has %s", replica, lost, since)
	}

	s.Go("#/group/main")
	time.Sleep(time.Until(lost.Add(12 * time.Second)))
	s.checkOutage(downRow, s.kill(g.Master.Node, "--only", "redis"), client)
	s.Run("lab", "start", replica)
	s.checkRows("main", "down", "degraded", "refusing")
	checkCondition(t, s.Page, "each row has its own cause", pagetest.HasText(downRow, "server on "+g.Master.Node+" exited")+
		"&&"+pagetest.HasText(`[data-stage="degraded"]`, replica+" went offline"))
}

// TestOutageWithLostWritesLong kills a master whose replicas lag behind, and reads the replay in another time zone.
func TestOutageWithLostWritesLong(t *testing.T) {
	t.Parallel()
	s := newOutageSite(t)
	if s.master("main") != "n2" {
		s.Run("failover", "main", "--to", "n2", "--yes")
	}
	g := s.group("main")
	client, master := s.startWriting("main", "n", g.Master, g.Replicas), s.connect("main", g.Master.Addr)
	signalReplicas := func(signal syscall.Signal) {
		for _, p := range document[struct{ Processes []lab.Process }](s, "lab", "status").Processes {
			if p.Part == "redis" && p.Node != "n2" {
				errtest.Must(t, syscall.Kill(p.PID, signal))
			}
		}
	}
	signalReplicas(syscall.SIGSTOP)
	for n := range 30 { // more than the sockets can buffer
		errtest.Must(t, master.Set(t.Context(), fmt.Sprint("large", n), strings.Repeat("x", 1<<20), 0).Err())
	}
	time.Sleep(1500 * time.Millisecond) // for the agent to record the position
	killed := s.kill("n2")
	signalReplicas(syscall.SIGCONT)
	s.InTimeZone("Asia/Kolkata")
	s.Go("#/group/main")
	s.checkOutage(downRow, killed, client)
	s.Run("lab", "start", "n2")
	const restore = "redfleet restore NEW-GROUP --from "
	s.Await(pagetest.HasText(downRow+` [data-discarded="n2"]`, restore))
	checkPhoneWidth(t, s.Page, "#/group/main")
	began := pagetest.Eval[string](s.Page, "document.querySelector('"+downRow+" time').title")
	text := s.openReplay(downRow)
	for _, want := range []string{"bytes of writes that n2 had", restore, began} {
		if !strings.Contains(text, want) || strings.Contains(text, "Whether writes were lost") {
			t.Errorf("want %q, and no doubt about the loss, in:\n%s", want, text)
		}
	}
	shown, err := time.ParseInLocation(time.DateTime, began, time.FixedZone("", 19800))
	if err != nil || shown.Sub(killed).Abs() > time.Minute {
		t.Errorf("the master was killed at %s, and the page shows %s for India", killed, began)
	}
}
