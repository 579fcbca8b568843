package metrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/fleet"
)

// scrape returns the metrics for state without comments and common labels.
func scrape(t *testing.T, state fleet.State, age time.Duration, err error) string {
	t.Helper()
	answer := httptest.NewRecorder()
	synctest.Test(t, func(t *testing.T) { // so that the age is exact
		Handler("shop", "c1", func(context.Context) (*snapshot.Snapshot, error) {
			return &snapshot.Snapshot{State: state, Groups: assess.Fleet(state), AsOf: time.Now().Add(-age)}, err
		}).ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	})
	var text strings.Builder
	for line := range strings.Lines(answer.Body.String()) {
		if !strings.HasPrefix(line, "#") {
			text.WriteString(line)
		}
	}
	return strings.NewReplacer(`coordinator="c1",fleet="shop",`, "", `{coordinator="c1",fleet="shop"}`, "").Replace(text.String())
}

func has(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, "redfleet_"+line+"\n") {
			t.Errorf("%s is missing in\n%s", line, text)
		}
	}
}

func lostN3() fleet.State {
	state := at.Healthy(fleet.Sentinel, 3)
	at.Kill(state, "n3")
	at.Silence(state, "n3")
	state.Leader, state.Operations = new("c1"), map[string]fleet.Operation{"op": {ID: "op", Kind: fleet.OperationRollout, At: state.Now.Add(-time.Minute), Paused: "ann"}}
	return state
}

func TestWhatIsReported(t *testing.T) {
	has(t, scrape(t, lostN3(), 0, nil), `consul_up 1`, `coordinator_leads 1`,
		`group_state{group="main",state="degraded"} 1`, `group_state{group="main",state="serving"} 0`,
		`group_check_failed{check="reports",group="main"} 1`, `group_sentinels_reachable{group="main"} 2`,
		`group_master{group="main",node="n1",shard=""} 1`, `replica_link_up{group="main",node="n3",shard=""} 0`,
		`node_up{node="n2"} 1`, `node_up{node="n3"} 0`,
		`operation_age_seconds{kind="rollout",operation="op"} 60`, `operation_paused{kind="rollout",operation="op"} 1`,
		`trouble{by_hand="",group="main",node="n3",operation="",proxy="",trouble="NodeGone",unit=""} 1`)
	state := at.Healthy(fleet.Sentinel, 3)
	g := state.Groups[at.Group]
	g.Backups = &fleet.Backups{To: "/b", Count: 2, Last: &fleet.BackupSummary{At: state.Now.Add(-time.Hour), Bytes: 9},
		Proven: &fleet.BackupSummary{At: state.Now.Add(-2 * time.Hour)}, LogUntil: state.Now.Add(-time.Minute)}
	state.Groups[at.Group], state.Spec.Spec.Groups[0].Backup = g, fleet.BackupSpec{To: "/b", Every: fleet.Period(time.Hour)}
	has(t, scrape(t, state, 0, nil), `backups{group="main"} 2`, `backup_age_seconds{group="main"} 3600`, `backup_proven_age_seconds{group="main"} 7200`,
		`backup_log_age_seconds{group="main"} 60`, `backup_bytes{group="main"} 9`, `backup_late{group="main"} 1`, `backup_failing{group="main"} 0`,
		`group_state{group="main",state="serving"} 1`)
	has(t, scrape(t, at.HealthyCluster(3, 3, 1), 0, nil), `coordinator_leads 0`,
		`group_shards{group="main"} 3`, `group_slots_served{group="main"} 16384`, `group_has_master{group="main",shard="2"} 1`)
}

func TestAnOldSnapshotIsNotReported(t *testing.T) {
	text := scrape(t, lostN3(), maxSnapshotAge, nil)
	if has(t, text, "consul_up 0"); strings.Count(text, "\n") != 2 || !strings.Contains(text, "redfleet_picture_age_seconds 7\n") {
		t.Error(text)
	}
	if text := scrape(t, lostN3(), 0, context.DeadlineExceeded); text != "redfleet_consul_up 0\n" {
		t.Errorf("without a snapshot: %s", text)
	}
}

func TestInSyncSet(t *testing.T) {
	state := lostN3()
	at.Synchronous(state, "n1", "n2")
	has(t, scrape(t, state, 0, nil), `group_writes_waiting{group="main"} 0`,
		`group_in_sync{group="main",node="n1"} 1`, `group_in_sync{group="main",node="n2"} 1`, `group_in_sync{group="main",node="n3"} 0`)
	at.Redis(state, "n1").Redis.InSync.Waiting = "cause"
	has(t, scrape(t, state, 0, nil), `group_writes_waiting{group="main"} 1`)
}
