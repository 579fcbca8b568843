package metrics

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
)

// masterClient is a connection to the address that [Recorder.Master] returned.
type masterClient interface {
	Addr() fleet.Addr
	ProxyClients(context.Context) (int64, error)
	Info(context.Context) (redis.Info, error)
}

// Master returns the address to sample for an instance: its own if it is a master, and otherwise its master's. It is
// zero if there is none.
func (r *usageRecorder) Master(now time.Time, id fleet.InstanceID) fleet.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.servers[id]; s != nil && now.Sub(s.last.at) <= staleAfter {
		return s.master
	}
	return fleet.Addr{}
}

// Sample measures the latency of an instance's master and counts its clients behind proxies. Call it every second.
// For a replica, it also reads the master's figures once per stats.Interval.
func (r *usageRecorder) Sample(ctx context.Context, now func() time.Time, id fleet.InstanceID, master masterClient) {
	began := now()
	proxied, err := master.ProxyClients(ctx)
	took := now().Sub(began)
	if err != nil && took < time.Second { // a refusal is not a latency, but a timeout is
		return
	}
	r.mu.Lock()
	s := r.servers[id]
	if s == nil {
		r.mu.Unlock()
		return
	}
	goal, due := s.goal, false
	if master.Addr() != goal.Addr {
		s = s.ofMaster
		due = !now().Truncate(stats.Interval).Equal(s.last.at.Truncate(stats.Interval))
	}
	s.slowest = max(s.slowest, took)
	if err == nil {
		s.proxied = proxied
	}
	r.mu.Unlock()
	if !due || err != nil {
		return
	}
	if info, err := master.Info(ctx); err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		for i, replica := range info.Replicas {
			info.Replicas[i].LagBytes = max(0, min(s.offset, info.Offset)-replica.Offset)
		}
		s.add(now(), goal, &info)
	}
}
