// Package metrics exports fleet health to Prometheus from every coordinator, leader or not.
package metrics

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

const (
	// maxSnapshotAge is the age at which a snapshot is no longer exported. Another coordinator may have a
	// current one.
	maxSnapshotAge = 7 * time.Second
	// snapshotTimeout limits the wait for a snapshot, so that scrapes succeed during a Consul outage.
	snapshotTimeout = 3 * time.Second
)

// Handler serves metrics for the snapshot that now returns.
func Handler(fleet, coordinator string, now func(context.Context) (*snapshot.Snapshot, error), more ...func(metrics.Samples)) http.Handler {
	return metrics.Handler(Collector(fleet, coordinator, now, more...))
}

// Collector returns the function that emits the metrics of [Handler], for a process with several coordinators.
func Collector(
	fleet, coordinator string, now func(context.Context) (*snapshot.Snapshot, error), more ...func(metrics.Samples),
) func(context.Context, metrics.Samples) {
	return func(ctx context.Context, s metrics.Samples) {
		ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
		defer cancel()
		snap, err := now(ctx)
		if err != nil {
			snap = &snapshot.Snapshot{}
		}
		s = s.With("fleet", fleet, "coordinator", coordinator)
		for _, report := range more {
			report(s)
		}
		age := time.Since(snap.AsOf)
		s.Flag("redfleet_consul_up", "1 if Consul responded within the last 7 seconds. Otherwise the fleet metrics are omitted.", age < maxSnapshotAge)
		if !snap.AsOf.IsZero() {
			s.Gauge("redfleet_picture_age_seconds", "Time since Consul last confirmed the cached fleet state.", age.Seconds())
		}
		if age < maxSnapshotAge {
			writeFleet(s, coordinator, snap)
			writeConsul(s, snap.Consul)
		}
	}
}

func writeConsul(s metrics.Samples, h *fleet.ConsulHealth) {
	if h == nil {
		return
	}
	s.Gauge("redfleet_consul_failure_tolerance", "How many more servers Consul can lose.", float64(h.CanLose))
	s.Flag("redfleet_consul_degraded", "1 if a Consul server has failed, or only two are left.", h.Degraded())
	if c := h.Certificate; c != nil {
		s.Flag("redfleet_consul_certificate_expiring", "1 if a certificate for Consul's API expires soon.", c.Soon)
	}
}

func writeFleet(s metrics.Samples, coordinator string, snap *snapshot.Snapshot) {
	state := snap.State
	s.Flag("redfleet_coordinator_leads", "1 if this coordinator is the leader.", state.Leader != nil && *state.Leader == coordinator)
	for _, a := range snap.Groups {
		writeGroup(s.With("group", a.Name), state, a)
	}
	for _, node := range state.KnownNodes() {
		s := s.With("node", node)
		s.Flag("redfleet_node_up", "1 if the node's agent is reporting.", health.IsOnline(state, node))
		s.Flag("redfleet_node_drained", "1 if the node is drained.", state.Drained(node))
	}
	for _, op := range state.Operations {
		if op.Phase != fleet.OperationDone {
			s := s.With("operation", op.ID, "kind", string(op.Kind))
			s.Gauge("redfleet_operation_age_seconds", "Time since an unfinished operation was requested.", state.Now.Sub(op.At).Seconds())
			s.Gauge("redfleet_operation_phase_age_seconds", "Time the operation has spent in its current phase.", state.Now.Sub(cmp.Or(op.Since, op.At)).Seconds())
			s.Flag("redfleet_operation_halted", "1 if the operation halted after a failure and must be resumed.", op.Halted)
			s.Flag("redfleet_operation_paused", "1 if the operation is paused.", op.Paused != "")
		}
	}
	for _, problem := range assess.Problems(state, snap.Groups) {
		manual := ""
		if problem.ByHand {
			manual = "true"
		}
		s.With("trouble", string(problem.Kind), "group", problem.Group, "node", problem.Node, "unit", problem.Unit, "operation", problem.Operation, "proxy", problem.Proxy, "by_hand", manual).
			Gauge("redfleet_trouble", "1 for each problem that no operation or drain explains and that needs an operator if it persists.", 1)
	}
}
