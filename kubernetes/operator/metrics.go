package operator

//go:generate cp ../../packaging/prometheus/alerts.yml ../chart/alerts.yml

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/coordinator/assess"
	fleetmetrics "github.com/redfleet/redfleet/coordinator/metrics"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// metricsPath serves the coordinators' metrics. /metrics has those of the operator itself.
const metricsPath = "/metrics/groups"

// assessmentLife is how long scrapes reuse the assessment of unchanged records. Time alone changes health only after
// minutes, as reports and certificates age.
const assessmentLife = 30 * time.Second

// latestRecords holds what a fleet's watches last returned. A snapshot.Follower would instead make the store confirm
// its Secret with the API server every second.
type latestRecords struct {
	entries atomic.Pointer[[]consul.Entry]
	silent  atomic.Pointer[map[string]fleet.MissedCheck]

	mu      sync.Mutex
	decoded records.Cache
	// assessed is the last snapshot, which was made from assessedEntries and assessedSilent.
	assessed        snapshot.Snapshot
	assessedEntries *[]consul.Entry
	assessedSilent  *map[string]fleet.MissedCheck
}

// update stores entries, and reports whether they differ from the last ones by more than agents' heartbeats. An agent
// whose report has changed also writes its news key.
func (l *latestRecords) update(keys fleet.Keys, entries []consul.Entry) bool {
	before, reports := l.entries.Swap(&entries), keys.Reports()
	return before == nil || !slices.EqualFunc(*before, entries, func(a, b consul.Entry) bool {
		return a.Key == b.Key && a.Session == b.Session && (a.Index == b.Index || strings.HasPrefix(a.Key, reports))
	})
}

// metrics serves the metrics of every open fleet. The labels namespace and fleet identify the resource.
func (o *operator) metrics() http.Handler {
	return metrics.Handler(func(ctx context.Context, s metrics.Samples) {
		var all sync.WaitGroup // in parallel, because each store may wait for the API server
		for key, f := range o.fleets.open.Range {
			id := key.(client.ObjectKey)
			g := group{RedisGroup: &v1alpha1.RedisGroup{}}
			_ = o.cached.Get(ctx, id, g.RedisGroup) // empty on failure
			if g.hibernating() {
				continue // its metrics would raise alerts
			}
			collect := fleetmetrics.Collector(id.Name, coordinatorName, f.(*openFleet).snapshot)
			all.Go(func() { collect(ctx, s.With("namespace", id.Namespace)) })
			writeBackups(s.With("namespace", id.Namespace, "fleet", id.Name, "coordinator", coordinatorName, "group", id.Name), g.Status)
		}
		all.Wait()
	})
}

// writeBackups writes the metrics that a coordinator would have if it ran the schedule.
func writeBackups(s metrics.Samples, status v1alpha1.Status) {
	c := meta.FindStatusCondition(status.Conditions, v1alpha1.BackupHealthy)
	if c == nil || status.Backup == nil {
		return
	}
	late := c.Reason == reasonLate
	s.Flag("redfleet_backup_late", "1 if the newest verified backup is older than the schedule allows.", late)
	s.Flag("redfleet_backup_failing", "1 if a backup Job or the log cannot start or has failed.", c.Status == metav1.ConditionFalse && !late)
	if at := status.Backup.LastSuccess; at != nil {
		s.Gauge("redfleet_backup_proven_age_seconds", "Time since a backup was last verified, if one was.", time.Since(at.Time).Seconds())
	}
}

// snapshot assesses the latest records. It fails if the store has lost contact with the API server.
func (f *openFleet) snapshot(ctx context.Context) (*snapshot.Snapshot, error) {
	if _, err := f.target.Client.Leader(ctx); err != nil {
		return nil, err
	}
	return f.latest.assess(f.target.Name, time.Now())
}

func (l *latestRecords) assess(name string, now time.Time) (*snapshot.Snapshot, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries, silent := l.entries.Load(), l.silent.Load()
	if entries == nil || silent == nil {
		return nil, errors.New("the records have not been read yet")
	}
	if entries != l.assessedEntries || silent != l.assessedSilent || now.Sub(l.assessed.AsOf) >= assessmentLife {
		state := l.decoded.StateOf(name, *entries, now)
		state.Silent, state.Leader = *silent, cmp.Or(state.Leader, new(string))
		l.assessed = snapshot.Snapshot{State: state, Groups: fleetstatus.WithProxies(state, assess.Fleet(state)), AsOf: now}
		l.assessedEntries, l.assessedSilent = entries, silent
	}
	p := l.assessed
	p.State.Now, p.AsOf = now, now
	return &p, nil
}
