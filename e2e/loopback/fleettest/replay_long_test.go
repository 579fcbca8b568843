//go:build long

package fleettest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestReplayOfACrashLong checks the replay of an evidence-based failover.
func TestReplayOfACrashLong(t *testing.T) {
	t.Parallel()
	c := newCrash(t, nil, withEvidenceTimeouts)
	p := newWriteProbe(t, c.Fleet, "n", threeServers(c.Fleet))
	killed := time.Now()
	kill(t, c.Fleet, c.old, fleet.KindRedis)
	old := fmt.Sprintf("n%d ", c.old)
	r := waitReplay(t, c.Fleet, old+fleet.MarkEnded, old+fleet.MarkFollows, "+elected-leader", "+switch-master")
	checkElection(t, c.Fleet, r)
	p.checkGap(t, r)
	if !r.Decided.Asked || !strings.Contains(repeatedEvents(r), fleet.MarkAsked+" the agent") {
		t.Errorf("the replay lacks the agent's failover request: %+v", r.Decided)
	}
	for _, step := range r.Steps {
		if step.Word == fleet.MarkEnded && (step.At.Before(killed) || step.At.Sub(killed) > masterPollDelay) {
			t.Errorf("it was killed at %s, and the replay has %s", killed, step.At)
		}
	}
}

// TestReplayWithoutConsulLong checks that a failover during a Consul outage is recorded later with
// its original times.
func TestReplayWithoutConsulLong(t *testing.T) {
	t.Parallel()
	server, addr := StandIn(t)
	f := bringUpOn(t, addr, 3, quickDetection)
	old := f.master(t)
	p := newWriteProbe(t, f, "n", threeServers(f))
	time.Sleep(masterPollDelay)
	server.SetFaults(devconsultest.Faults{Error: 500})
	stopAgent(t, f, old)
	kill(t, f, old, fleet.KindSentinel)
	kill(t, f, old, fleet.KindRedis)
	master := p.waitOtherMaster(t, old)
	time.Sleep(5 * time.Second)
	back := time.Now()
	server.SetFaults(devconsultest.Faults{})
	other := 6 - old - master
	r := waitReplay(t, f, fmt.Sprintf("n%d +switch-master", master), fmt.Sprintf("n%d +switch-master", other), "+elected-leader")
	checkElection(t, f, r)
	p.checkGap(t, r)
	if !r.Clients.Gap.Until.Before(back) || r.Clients.Lost != nil || !strings.Contains(fmt.Sprint(r.Unknown), "Whether writes were lost") {
		t.Errorf("Consul was back at %s; %+v, %q", back, r.Clients, r.Unknown)
	}
}

// TestReplayOfASwitchoverLong checks that a switchover's replay shows the requester and the
// write pause.
func TestReplayOfASwitchoverLong(t *testing.T) {
	t.Parallel()
	c := newCrash(t, nil, withEvidenceTimeouts)
	p := newWriteProbe(t, c.Fleet, "n", threeServers(c.Fleet))
	key, err := secret.LoadKey(c.KeyFile())
	errtest.Must(t, err)
	runner := switchover.Runner{Client: c.Client, Fleet: c.Name, Key: key, Progress: t.Logf}
	d, err := runner.Run(t.Context(), fleet.Operation{Groups: []string{"main"}, By: "Ann", Within: fleet.Duration(failoverTimeout)})
	errtest.Must(t, err)
	r := waitReplay(t, c.Fleet, fleet.MarkPlanned, fleet.MarkHeld, "+elected-leader", "+switch-master", fleet.MarkDemoted)
	checkElection(t, c.Fleet, r)
	p.checkGap(t, r)
	if l := r.Clients.Lost; !r.Decided.Asked || r.Summary[0].Text != "redfleet failover, by Ann" || *r.Clients.HeldMS-d.HeldMS > 1 || l == nil || !l.Exact {
		t.Errorf("held for %d ms; the replay has %+v", d.HeldMS, r.Summary)
	}
}

// TestClusterReplayLong checks the replays of a frozen shard master, of the switchover back, and of a failure right after it.
func TestClusterReplayLong(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 6, nil)
	fillCluster(t, f, 100)
	shard := f.Cluster().Shards[1]
	servers := map[string]fleet.Addr{}
	for _, i := range shard.Servers {
		servers[fmt.Sprintf("%s:%d", i.Node, i.Addr.Port)] = i.Addr
	}
	p := newWriteProbe(t, f, "{"+shard.Probe+"}n", servers)
	time.Sleep(masterPollDelay)
	old := instanceNode(shard.Master)
	signal(t, f, old, fleet.KindRedis, syscall.SIGSTOP)
	r := waitReplay(t, f, fleet.MarkSilent, fleet.MarkFailed, fleet.MarkPromoted)
	p.checkGap(t, r)
	v, _, err := f.At(servers[r.To]).Cluster(t.Context())
	if want := fmt.Sprintf("the cluster in epoch %d", v.Self().Epoch); err != nil || r.Shard != shard.Number || servers[r.From] != shard.Master.Addr || !strings.Contains(repeatedEvents(r), want) {
		t.Errorf("want shard %d from %s, %s (%v); the replay has %+v", shard.Number, shard.Master.Addr, want, err, r.Move)
	}
	waitReplay(t, f, shard.Master.Node+" "+fleet.MarkFollows) // its agent has killed and restarted it
	f.WaitFor(failoverTimeout, "the cluster is healthy", clusterHealthy)
	submit(t, f, shardfailover.New(ulid.Make().String(), "Ann", time.Now(), "main", shard.Number))
	if back := waitReplay(t, f, fleet.MarkPlanned, fleet.MarkPromoted); back.To != r.From || !strings.HasSuffix(back.Summary[0].Text, "by Ann") || back.Clients.HeldMS == nil {
		t.Errorf("the way back: %+v, %+v", back.Move, back.Summary)
	}
	f.WaitFor(failoverTimeout, "the cluster is healthy", clusterHealthy)
	signal(t, f, old, fleet.KindRedis, syscall.SIGSTOP)
	waitCause(t, f, 3, "Redis Cluster promoted a replica")
}
