package operator

//go:generate cp ../../packaging/prometheus/alerts.yml ../chart/alerts.yml

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/coordinator/assess"
	fleetmetrics "github.com/redfleet/redfleet/coordinator/metrics"
	"github.com/redfleet/redfleet/coordinator/picture"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// metricsPath serves the coordinators' metrics. /metrics has those of the operator itself.
const metricsPath = "/metrics/groups"

// latestRecords holds what a fleet's watches last returned. A picture.Follower would instead make the store confirm
// its Secret with the API server every second.
type latestRecords struct {
	entries atomic.Pointer[[]consul.Entry]
	silent  atomic.Pointer[map[string]fleet.MissedCheck]

	mu      sync.Mutex
	decoded records.Cache
}

// metrics serves the metrics of every open fleet. The labels namespace and fleet identify the resource.
func (fs *fleets) metrics() http.Handler {
	return metrics.Handler(func(ctx context.Context, s metrics.Samples) {
		var all sync.WaitGroup // in parallel, because each store may wait for the API server
		for key, f := range fs.open.Range {
			id := key.(client.ObjectKey)
			collect := fleetmetrics.Collector(id.Name, coordinatorName, f.(*openFleet).snapshot)
			all.Go(func() { collect(ctx, s.With("namespace", id.Namespace)) })
		}
		all.Wait()
	})
}

// snapshot assesses the latest records. It fails if the store has lost contact with the API server.
func (f *openFleet) snapshot(ctx context.Context) (*picture.Picture, error) {
	if _, err := f.target.Client.Leader(ctx); err != nil {
		return nil, err
	}
	entries, silent := f.latest.entries.Load(), f.latest.silent.Load()
	if entries == nil || silent == nil {
		return nil, errors.New("the records have not been read yet")
	}
	f.latest.mu.Lock()
	defer f.latest.mu.Unlock()
	w := f.latest.decoded.StateOf(f.target.Name, *entries, time.Now())
	w.Silent, w.Leader = *silent, cmp.Or(w.Leader, new(string))
	return &picture.Picture{World: w, Groups: fleetstatus.WithProxies(w, assess.Fleet(w)), AsOf: w.Now}, nil
}
