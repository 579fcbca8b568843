//go:build long

package fleettest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// TestReplayOfACrashLong checks the replay of an evidence-based failover.
func TestReplayOfACrashLong(t *testing.T) {
	t.Parallel()
	c := newCrash(t, nil, evident)
	s := newScribe(t, c.Fleet, "n", threeServers(c.Fleet))
	killed := time.Now()
	kill(t, c.Fleet, c.old, fleet.KindRedis)
	old := fmt.Sprintf("n%d ", c.old)
	r := replayed(t, c.Fleet, old+fleet.MarkEnded, old+fleet.MarkFollows, "+elected-leader", "+switch-master")
	decidedAsLogged(t, c.Fleet, r)
	s.felt(t, r)
	if !r.Decided.Asked || !strings.Contains(retold(r), fleet.MarkAsked+" the agent") {
		t.Errorf("the replay lacks the agent's failover request: %+v", r.Decided)
	}
	for _, step := range r.Steps {
		if step.Word == fleet.MarkEnded && (step.At.Before(killed) || step.At.Sub(killed) > masterLook) {
			t.Errorf("it was killed at %s, and the replay says %s", killed, step.At)
		}
	}
}

// TestReplayWithoutConsulLong checks that a failover during a Consul outage is recorded later with
// its original times.
func TestReplayWithoutConsulLong(t *testing.T) {
	t.Parallel()
	server, addr := StandIn(t)
	f := bringOn(t, addr, 3, quickDetection)
	old := f.master(t)
	s := newScribe(t, f, "n", threeServers(f))
	time.Sleep(masterLook)
	server.SetFaults(devconsul.Faults{Error: 500})
	stopAgent(t, f, old)
	kill(t, f, old, fleet.KindSentinel)
	kill(t, f, old, fleet.KindRedis)
	master := s.other(t, old)
	time.Sleep(5 * time.Second)
	back := time.Now()
	server.SetFaults(devconsul.Faults{})
	other := 6 - old - master
	r := replayed(t, f, fmt.Sprintf("n%d +switch-master", master), fmt.Sprintf("n%d +switch-master", other), "+elected-leader")
	decidedAsLogged(t, f, r)
	s.felt(t, r)
	if !r.Clients.Gap.Until.Before(back) || r.Clients.Lost != nil || !strings.Contains(fmt.Sprint(r.Unknown), "Whether writes were lost") {
		t.Errorf("Consul was back at %s; %+v, %q", back, r.Clients, r.Unknown)
	}
}

// TestReplayOfAPlannedFailoverLong checks that a switchover's replay shows the requester and the
// write pause.
func TestReplayOfAPlannedFailoverLong(t *testing.T) {
	t.Parallel()
	c := newCrash(t, nil, evident)
	s := newScribe(t, c.Fleet, "n", threeServers(c.Fleet))
	key, err := secret.LoadKey(c.KeyFile())
	Must(t, err)
	d, err := drill.Failover(t.Context(), drill.Options{Client: c.Client, Fleet: c.Name, Group: "main", Key: key, Timeout: failoverIn, Who: "Ann", Tell: t.Logf})
	Must(t, err)
	r := replayed(t, c.Fleet, fleet.MarkPlanned, fleet.MarkHeld, "+elected-leader", "+switch-master", fleet.MarkDemoted)
	decidedAsLogged(t, c.Fleet, r)
	s.felt(t, r)
	if l := r.Clients.Lost; !r.Decided.Asked || r.Summary[0].Text != "redfleet failover, by Ann" || *r.Clients.HeldMS-d.HeldMS > 1 || l == nil || !l.Exact {
		t.Errorf("held for %d ms; the replay says %+v", d.HeldMS, r.Summary)
	}
}

// TestClusterReplayLong checks the replays of a frozen shard master and of the switchover back.
func TestClusterReplayLong(t *testing.T) {
	t.Parallel()
	f := bringCluster(t, 6, nil)
	fillCluster(t, f, 100)
	shard := f.Cluster().Shards[1]
	servers := map[string]fleet.Addr{}
	for _, i := range shard.Servers {
		servers[fmt.Sprintf("%s:%d", i.Node, i.Addr.Port)] = i.Addr
	}
	s := newScribe(t, f, "{"+shard.Probe+"}n", servers)
	time.Sleep(masterLook)
	old := seatNode(shard.Master)
	signal(t, f, old, fleet.KindRedis, syscall.SIGSTOP)
	r := replayed(t, f, fleet.MarkSilent, fleet.MarkFailed, fleet.MarkPromoted)
	s.felt(t, r)
	v, _, err := f.At(servers[r.To]).Cluster(t.Context())
	if want := fmt.Sprintf("the cluster in epoch %d", v.Self().Epoch); err != nil || r.Shard != shard.Number || servers[r.From] != shard.Master.Addr || !strings.Contains(retold(r), want) {
		t.Errorf("want shard %d from %s, %s (%v); the replay says %+v", shard.Number, shard.Master.Addr, want, err, r.Move)
	}
	signal(t, f, old, fleet.KindRedis, syscall.SIGCONT)
	replayed(t, f, shard.Master.Node+" "+fleet.MarkFollows)
	f.WaitFor(failoverIn, "the cluster is whole", wholeCluster)
	submit(t, f, shardfailover.New(ulid.Make().String(), "Ann", time.Now(), "main", shard.Number))
	if back := replayed(t, f, fleet.MarkPlanned, fleet.MarkPromoted); back.To != r.From || !strings.HasSuffix(back.Summary[0].Text, "by Ann") || back.Clients.HeldMS == nil {
		t.Errorf("the way back: %+v, %+v", back.Move, back.Summary)
	}
}
