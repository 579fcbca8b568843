package assess_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestErrorReplies checks that a master that answers with an error is reported with it, before and after a failover.
func TestErrorReplies(t *testing.T) {
	t.Parallel()
	answers := func(code string) func(*fleet.InstanceReport) {
		return func(i *fleet.InstanceReport) { i.State, i.Redis, i.ErrorReply, i.Reason = fleet.Held, nil, code, "why" }
	}
	const full = "ERR max number of clients reached"
	for _, c := range []struct {
		code, check string
		edit        func(*fleet.InstanceReport)
	}{
		{"MISCONF", assess.CheckPersistence, func(i *fleet.InstanceReport) { i.Redis.AOFError = true }},
		{"MISCONF", assess.CheckPersistence, func(i *fleet.InstanceReport) { i.Redis.SaveError, i.Redis.SaveStops = true, true }},
		{"WRONGPASS", assess.CheckCredentials, func(i *fleet.InstanceReport) { i.Redis.PasswordOK = false }},
		{"WRONGPASS", assess.CheckCredentials, answers("WRONGPASS")},
		{"BUSY", assess.CheckInstances, answers("BUSY")},
		{"NOPERM", assess.CheckInstances, answers("NOPERM")},
		{full, assess.CheckInstances, answers(full)},
		{full, assess.CheckInstances, func(i *fleet.InstanceReport) { i.Redis.NoClients = true }},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		c.edit(at.Redis(state, "n1"))
		for _, node := range []string{"n2", "n3"} {
			at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.At = at.Now() })
			at.SentinelOn(state, node).Sentinel.MasterFlags = "master,s_down,o_down"
		}
		for range 2 {
			a := assess.Group(state, at.Group)
			failed := slices.ContainsFunc(a.Checks, func(k fleet.Check) bool {
				return k.Name == c.check && !k.OK && strings.Contains(k.Seen, "n1")
			})
			if !failed || a.Replicas[0].Error != c.code || strings.Count(a.Reason, " answers "+c.code) != 1 {
				t.Errorf("%s: %s fails: %t; %+v; %s", c.code, c.check, failed, a.Replicas[0], a.Reason)
			}
			at.Promote(state, "n2", "n1")
		}
	}
}

// TestHeadlineIsOnePlainSentence checks that a headline has one "but", and describes a load as work instead of an error.
func TestHeadlineIsOnePlainSentence(t *testing.T) {
	t.Parallel()
	loading := &fleet.Progress{Stage: fleet.WorkLoading, Percent: new(40), LeftS: 90}
	const on = "redis-main-6379 on n3 "
	for want, edit := range map[string]func(*fleet.InstanceReport){
		"n1 is master, but " + on + "is loading its data: 40%, about 1m30s left in this stage.": func(i *fleet.InstanceReport) {
			i.State, i.Redis.Loading, i.Progress = fleet.Prepared, true, loading
		},
		"n1 is master, but " + on + "is loading its data.": func(i *fleet.InstanceReport) {
			i.Redis, i.ErrorReply = nil, "LOADING"
		},
		"n1 is master, but " + on + "is not managed by its agent (why).": func(i *fleet.InstanceReport) { i.Reason = "why" },
		"n1 is master; " + on + "is stopping but has not exited.":        func(i *fleet.InstanceReport) { i.Unit.Stopping = true },
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		edit(at.Redis(state, "n3"))
		if got := assess.Group(state, at.Group).Reason; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestDeadServerDoesNotAnswer checks that the last report of a dead node is not taken for its reply.
func TestDeadServerDoesNotAnswer(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Redis(state, "n1").Redis.AOFError = true
	at.Kill(state, "n1")
	for _, node := range []string{"n2", "n3"} {
		at.Redis(state, node).Redis.Peers[0] = fleet.PeerProbe{Addr: at.Server("n1"), Error: "refused", Code: fleet.CodeUnreachable}
	}
	if a := assess.Group(state, at.Group); !strings.Contains(a.Reason, "unreachable from n2, n3") {
		t.Error(a.Reason)
	}
}

func TestErrorReplyInACluster(t *testing.T) {
	t.Parallel()
	state := at.HealthyCluster(3, 3, 1)
	i := at.At(state, at.ShardMember(state, 1, 0))
	i.State, i.Redis, i.ErrorReply = fleet.Held, nil, "BUSY"
	if a := assess.Group(state, at.Group); !strings.Contains(a.Reason, "no master is serving in shard 1") ||
		!strings.Contains(a.Reason, "on n1 answers BUSY") {
		t.Error(a.Reason)
	}
}

// TestDemotedServerWithAFullDisk checks that the error is still reported once the server replicates again.
func TestDemotedServerWithAFullDisk(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	r := at.Redis(state, "n2").Redis
	r.AOFError, r.RewriteError = true, "no space"
	if a := assess.Group(state, at.Group); a.Replicas[0].Error != "MISCONF" ||
		!strings.Contains(a.Reason, "on n2 answers MISCONF") {
		t.Errorf("%+v: %s", a.Replicas[0], a.Reason)
	}
}
