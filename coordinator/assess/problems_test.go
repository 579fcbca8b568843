package assess

import (
	"fmt"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

type edit func(fleet.State)

func off(nodes ...string) edit {
	return func(state fleet.State) {
		for _, node := range nodes {
			at.Kill(state, node)
		}
		at.Silence(state, nodes...)
	}
}

func held(node string) edit {
	return func(state fleet.State) { i := at.Redis(state, node); i.State, i.Redis = fleet.Held, nil }
}

func sentinelHeld(node string) edit {
	return func(state fleet.State) { i := at.SentinelOn(state, node); i.State, i.Sentinel = fleet.Held, nil }
}

func server(node string, change func(*fleet.RedisReport)) edit {
	return func(state fleet.State) { change(at.Redis(state, node).Redis) }
}

func linkDown(node string) edit { return server(node, func(r *fleet.RedisReport) { r.Link = "down" }) }

func drifts(node string) edit {
	return server(node, func(r *fleet.RedisReport) { r.Drift = []string{"timeout"} })
}

func drained(node string) edit {
	return func(state fleet.State) {
		goal := state.Goals[node]
		goal.Drained = &fleet.Drain{}
		state.Goals[node] = goal
	}
}

func asked(op fleet.Operation) edit {
	return func(state fleet.State) {
		op.ID, op.Groups, op.At = "op", []string{at.Group}, state.Now
		state.Operations[op.ID] = op
	}
}

func restarts(node string) edit {
	return func(state fleet.State) {
		at.EditGroup(state, func(g *fleet.Group) {
			g.Settings = &fleet.Settings{Request: "op", Rolling: &fleet.Rolling{Awaited: []string{node}, Since: state.Now}}
		})
	}
}

func longAgo(state fleet.State) {
	state.Groups[at.Group].Settings.Rolling.Since = state.Now.Add(-2 * time.Hour)
}

func proxy(name string, alive bool, state fleet.ProxyState, leading fleet.RouteStatus) edit {
	return func(fleetState fleet.State) {
		fleetState.Proxies[name] = fleet.ProxyRecord{Alive: alive, Report: fleet.ProxyReport{Name: name, State: state, Groups: []fleet.ProxyGroup{{Group: at.Group, State: leading}}}}
	}
}

type fixture struct {
	name  string
	edits []edit
	want  string
}

func play(t *testing.T, start func() fleet.State, scenes []fixture) {
	for _, fx := range scenes {
		t.Run(fx.name, func(t *testing.T) {
			state := start()
			state.Services, state.Leader, state.Silent, state.Problems = nil, new("c1"), map[string]fleet.MissedCheck{}, map[string]string{}
			state.Operations, state.Proxies = map[string]fleet.Operation{}, map[string]fleet.ProxyRecord{}
			for _, edit := range fx.edits {
				edit(state)
			}
			var got []string
			for _, f := range Problems(state, fleetstatus.WithProxies(state, Fleet(state))) {
				text := fmt.Sprintln(f.Kind, f.Group, f.Node, f.Unit, f.Operation, f.Proxy, map[bool]string{true: "by hand"}[f.ByHand])
				got = append(got, strings.Join(strings.Fields(text), " "))
			}
			if got := strings.Join(got, "; "); got != fx.want {
				t.Errorf("got  %s\nwant %s", got, fx.want)
			}
		})
	}
}

func watched() fleet.State { return at.Healthy(fleet.Sentinel, 3) }

// backedUp adds a backup store whose last verified backup has the given age.
func backedUp(every, age time.Duration, failure string) edit {
	return func(state fleet.State) {
		g := state.Groups[at.Group]
		g.Backups = &fleet.Backups{To: "/b", Proven: &fleet.BackupSummary{At: state.Now.Add(-age)}, Error: failure}
		state.Groups[at.Group], state.Spec.Spec.Groups[0].Backup = g, fleet.BackupSpec{To: "/b", Every: fleet.Period(every)}
	}
}

func TestOneCause(t *testing.T) {
	astray := proxy("p1", true, fleet.ProxyServing, fleet.RouteWrong)
	play(t, watched, []fixture{
		{"well", nil, ""},
		{"a replica's machine", []edit{off("n3")}, "NodeGone main n3"},
		{"an agent alone", []edit{func(state fleet.State) { at.Silence(state, "n1") }}, "NodeGone main n1"},
		{"the master's machine", []edit{off("n1"), astray}, "NoMaster main"},
		{"after the failover", []edit{off("n1"), func(state fleet.State) { at.Promote(state, "n2", "n1") }}, "NodeGone main n1"},
		{"a server held", []edit{held("n2")}, "ServerDown main n2 redfleet-redis@main-6379"},
		{"a server loads", []edit{func(state fleet.State) { i := at.Redis(state, "n2"); i.State, i.Redis.Loading = fleet.Held, true }}, ""},
		{"a sentinel", []edit{sentinelHeld("n2")}, "SentinelDown main n2 redfleet-sentinel@main-26379"},
		{"two sentinels", []edit{sentinelHeld("n2"), sentinelHeld("n3")},
			"QuorumLost main n2 redfleet-sentinel@main-26379; QuorumLost main n3 redfleet-sentinel@main-26379"},
		{"a link", []edit{linkDown("n2"), drifts("n2")}, "ReplicaLinkDown main n2 redfleet-redis@main-6379"},
		{"lag", []edit{server("n1", func(r *fleet.RedisReport) { r.Behind = map[string]int64{at.Server("n3").String(): 32 << 20} })},
			"ReplicaBehind main n3 redfleet-redis@main-6379"},
		{"the disk", []edit{server("n1", func(r *fleet.RedisReport) { r.AOFError, r.RewriteError = true, "no space" })}, "PersistenceFailing main n1"},
		{"the disk, after the failover", []edit{server("n1", func(r *fleet.RedisReport) { r.AOFError = true }),
			func(state fleet.State) { at.Promote(state, "n2", "n1") }}, "PersistenceFailing main n1"},
		{"the disk of a replica", []edit{linkDown("n2"), server("n2", func(r *fleet.RedisReport) { r.SaveError = true })},
			"PersistenceFailing main n2"},
		{"an error reply", []edit{held("n2"), func(state fleet.State) { at.Redis(state, "n2").ErrorReply = "BUSY" }},
			"CheckFails main n2 redfleet-redis@main-6379"},
		{"the master's password", []edit{linkDown("n2"), drifts("n1"),
			server("n1", func(r *fleet.RedisReport) { r.PasswordOK = false })}, "Drift main n1"},
		{"memory", []edit{server("n1", func(r *fleet.RedisReport) { r.Full = &fleet.FullMemory{} })}, "MemoryFull main n1"},
		{"two faults", []edit{off("n3"), server("n2", func(r *fleet.RedisReport) { r.SaveError = true })}, "PersistenceFailing main n2; NodeGone main n3"},
		{"too few replicas", []edit{held("n2"), server("n1", func(r *fleet.RedisReport) { r.MinReplicas, r.GoodReplicas = 2, 1 })}, "WritesRefused main n1"},
		{"too many wanted", []edit{server("n1", func(r *fleet.RedisReport) { r.MinReplicas, r.Drift = 5, []string{"min-replicas-to-write"} })}, "WritesRefused main n1 by hand"},
		{"writes wait", []edit{func(state fleet.State) { at.Synchronous(state, "n1", "n2") }, off("n2", "n3"),
			server("n1", func(r *fleet.RedisReport) { r.InSync.Waiting = "cause" })}, "WritesWaiting main"},
		{"a smaller in-sync set", []edit{func(state fleet.State) { at.Synchronous(state, "n1", "n2") }, off("n3")}, "NodeGone main n3"},
		{"drift", []edit{drifts("n2")}, "Drift main n2"},
		{"another check", []edit{server("n2", func(r *fleet.RedisReport) { r.PasswordOK = false })}, "CheckFails main"},
		{"a proxy astray", []edit{astray}, "ProxyAstray main p1"},
		{"a proxy gone", []edit{proxy("p1", false, fleet.ProxyServing, fleet.RouteActive)}, "ProxyGone main p1"},
		{"a proxy with its machine", []edit{off("n3"), proxy("n3", false, fleet.ProxyServing, fleet.RouteActive)}, "NodeGone main n3"},
		{"backups in time", []edit{backedUp(time.Hour, time.Hour, "")}, ""},
		{"that fail", []edit{backedUp(time.Hour, time.Hour, "no room")}, "BackupFailing main"},
		{"and are late, with another fault", []edit{backedUp(time.Hour, 2*time.Hour, "no room"), off("n3")}, "NodeGone main n3; BackupLate main"},
		{"a store without a schedule", []edit{backedUp(0, 2*time.Hour, "no keys")}, ""},
		{"a client's certificate ends", []edit{func(state fleet.State) {
			state.Spec.Spec.Groups[0].TLS = fleet.TLSOn
			at.EditGroup(state, func(g *fleet.Group) {
				g.TLS.Stage, g.Certified = fleet.TLSOn, &fleet.Certified{Ends: state.Now.AddDate(1, 0, 0), Clients: map[string]time.Time{"shop": state.Now.Add(time.Hour)}}
			})
		}}, "CertificateEnds main"},
		{"no leader", []edit{func(state fleet.State) { *state.Leader = "" }}, "NoLeader"},
		{"a damaged record", []edit{func(state fleet.State) { state.Problems["redfleet/shop/request/x"] = "no JSON" }}, "RecordsWrong"},
		{"not formed", []edit{func(state fleet.State) { clear(state.Groups) }}, "NotFormed main"},
	})
}

func TestWhatPlansExplain(t *testing.T) {
	rollout, halted := asked(fleet.Operation{Kind: fleet.OperationRollout}), asked(fleet.Operation{Kind: fleet.OperationRollout, Halted: true})
	paused := asked(fleet.Operation{Kind: fleet.OperationRollout, Paused: "ann"})
	play(t, watched, []fixture{
		{"a drained machine", []edit{drained("n3"), off("n3"), proxy("n3", false, fleet.ProxyServing, fleet.RouteActive)}, ""},
		{"but not another", []edit{drained("n3"), held("n2")}, "ServerDown main n2 redfleet-redis@main-6379"},
		{"nor its master", []edit{drained("n1"), off("n1")}, "NoMaster main"},
		{"a stopped proxy", []edit{proxy("p1", false, fleet.ProxyStopped, fleet.RouteActive)}, ""},
		{"a rollout's server", []edit{rollout, restarts("n2"), held("n2"), drifts("n3")}, ""},
		{"also in a pause", []edit{paused, restarts("n2"), held("n2")}, ""},
		{"but not for ever", []edit{paused, restarts("n2"), longAgo, held("n2")}, "ServerDown main n2 redfleet-redis@main-6379"},
		{"but not the next one", []edit{rollout, restarts("n2"), held("n3")}, "ServerDown main n3 redfleet-redis@main-6379"},
		{"nor its machine", []edit{rollout, restarts("n2"), off("n2")}, "NodeGone main n2"},
		{"nor a group whose turn has not come", []edit{rollout, linkDown("n2")}, "ReplicaLinkDown main n2 redfleet-redis@main-6379"},
		{"a halted rollout alone", []edit{halted, restarts("n2"), held("n2")}, "OperationHalted main op"},
		{"a failover's links", []edit{asked(fleet.Operation{Kind: fleet.OperationFailover}), linkDown("n2")}, ""},
		{"but not its lack of a master", []edit{asked(fleet.Operation{Kind: fleet.OperationFailover}), off("n1")}, "NoMaster main"},
		{"nor for ever", []edit{asked(fleet.Operation{Kind: fleet.OperationReshape, Since: at.Now().Add(-2 * time.Hour)}), linkDown("n2")},
			"ReplicaLinkDown main n2 redfleet-redis@main-6379"},
		{"nor when it is done", []edit{asked(fleet.Operation{Kind: fleet.OperationSettings, Phase: fleet.OperationDone}), drifts("n2")}, "Drift main n2"},
		{"a rotation explains nothing", []edit{asked(fleet.Operation{Kind: fleet.OperationRotate}), drifts("n2")}, "Drift main n2"},
		{"a newcomer", []edit{asked(fleet.Operation{Kind: fleet.OperationReshape}), held("n3"), func(state fleet.State) { at.Redis(state, "n3").State = fleet.Absent }}, ""},
		{"a node that is taken out", []edit{asked(fleet.Operation{Kind: fleet.OperationReplace, Node: "n3"}), off("n3")}, ""},
		{"a group that is removed", []edit{held("n1"), func(state fleet.State) { state.Spec.Spec.Groups = nil }}, ""},
	})
}

func TestProblemsOfZones(t *testing.T) {
	zones := func(names string) edit {
		return func(state fleet.State) {
			for i, zone := range names {
				at.Edit(state, fmt.Sprint("n", i+1), func(r *fleet.ReportRecord) { r.Report.Zone = string(zone) })
			}
		}
	}
	moved := func(state fleet.State) { at.MoveMaster(state, at.ShardMember(state, 3, 1)) }
	play(t, func() fleet.State { return at.HealthyCluster(6, 3, 1) }, []fixture{
		{"spread", []edit{zones("abcbca")}, ""},
		{"two masters in a zone", []edit{zones("abcbca"), moved}, "ZoneRedundancyLost main"},
		{"with drift", []edit{zones("abcbca"), moved, drifts("n2")}, "Drift main n2; ZoneRedundancyLost main"},
		{"by a drain", []edit{zones("abcbca"), moved, drained("n3")}, ""},
		{"by a rollout", []edit{zones("abcbca"), moved, asked(fleet.Operation{Kind: fleet.OperationRollout})}, ""},
		{"by a lost node", []edit{zones("abcbca"), moved, off("n3")}, "NodeGone main n3"},
		{"two zones", []edit{zones("ababab"), moved}, ""},
	})
}

func TestProblemsOfACluster(t *testing.T) {
	open := func(state fleet.State) { at.ClusterReport(state, at.Master(state, 1)).Open = fleet.AllSlots() }
	moved := func(state fleet.State) { at.MoveMaster(state, at.ShardMember(state, 1, 1)) }
	crossed := func() fleet.State { return at.HealthyCluster(3, 3, 1) }
	replica := at.ShardMember(crossed(), 1, 1)
	play(t, crossed, []fixture{
		{"well", nil, ""},
		{"a master's machine", []edit{func(state fleet.State) { at.KillNode(state, "n1") }}, "SlotsUnserved main"},
		{"a replica", []edit{func(state fleet.State) { at.StopMember(state, replica) }}, fmt.Sprintf("ServerDown main %s redfleet-redis@main-%d", replica.Node, replica.Port)},
		{"open slots", []edit{open}, "SlotsOpen main"},
		{"a repair that stands", []edit{open, asked(fleet.Operation{Kind: fleet.OperationRepair, Halted: true})}, "SlotsOpen main"},
		{"slots that move", []edit{open, asked(fleet.Operation{Kind: fleet.OperationReshard, Phase: fleet.OperationMoving})}, ""},
		{"masters together", []edit{moved}, "MastersTogether main " + replica.Node},
		{"by a drain", []edit{moved, drained("n1")}, ""},
	})
}
