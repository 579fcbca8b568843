package observe

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	// probeInterval is the normal probe interval. probeRetry applies after a failure.
	probeInterval = 10 * time.Second
	probeRetry    = time.Second
	// probeBootstrapRetry replaces probeRetry during bootstrap.
	probeBootstrapRetry = 30 * time.Millisecond
	probeTimeout        = 500 * time.Millisecond
)

// probes sends AUTH and PING to the other servers, because being listed as a peer does not prove
// reachability (hazard S21). It runs in the background, so unresponsive peers delay nothing.
type probes struct {
	mu      sync.Mutex
	results []fleet.PeerProbe
	at      time.Time
	running bool
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// poll returns the latest results and starts a round if one is due. In a serving group it waits for
// the first round, so that a restarted agent does not report its peers as unchecked.
func (p *probes) poll(
	ctx context.Context, via redis.Network, now time.Time, g fleet.InstanceGoal, password secret.Password,
) []fleet.PeerProbe {
	if p.start(ctx, via, now, g, password) && g.Seed == nil {
		p.wg.Wait() // bounded by probeTimeout, because the first round repeats nothing
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.results
}

// start starts a round if one is due, and reports whether it started the first.
func (p *probes) start(ctx context.Context, via redis.Network, now time.Time, g fleet.InstanceGoal, password secret.Password) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := p.at.IsZero()
	if !p.running && now.Sub(p.at) >= p.every(g) {
		ctx, p.cancel = context.WithCancel(ctx)
		p.running, p.at = true, now
		before := p.results
		p.wg.Go(func() { p.round(ctx, via, g, password.Reveal(), before) })
		return first
	}
	return false
}

func (p *probes) every(g fleet.InstanceGoal) time.Duration {
	for _, r := range p.results {
		if r.Error != "" {
			if g.Seed != nil {
				return probeBootstrapRetry
			}
			return probeRetry
		}
	}
	if len(p.results) == 0 {
		return 0
	}
	return probeInterval
}

// round probes every peer. One that passed before gets a second attempt after a timeout: a single stall, of that server or
// of this host, must not degrade the group and block its switchovers.
func (p *probes) round(ctx context.Context, via redis.Network, g fleet.InstanceGoal, password string, before []fleet.PeerProbe) {
	var results []fleet.PeerProbe
	for _, m := range g.Servers {
		if m.Addr != g.Addr {
			results = append(results, fleet.PeerProbe{Addr: m.Addr})
		}
	}
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() {
			timedOut, err := probe(ctx, via, results[i].Addr, password)
			if timedOut && slices.Contains(before, fleet.PeerProbe{Addr: results[i].Addr}) {
				_, err = probe(ctx, via, results[i].Addr, password)
			}
			if err != nil {
				results[i].Error = err.Error()
				if errors.Is(err, redis.ErrUnreachable) && redis.ErrorReply(err) == "" {
					results[i].Code = fleet.CodeUnreachable
				}
			}
		})
	}
	wg.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.results, p.running = results, false
	p.cancel()
}

func probe(ctx context.Context, via redis.Network, addr fleet.Addr, password string) (timedOut bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	err = via.Probe(ctx, addr, password)
	var network net.Error
	return errors.As(err, &network) && network.Timeout(), err
}

// stop cancels a running round and waits for it.
func (p *probes) stop() {
	p.mu.Lock()
	if p.cancel != nil {
		p.cancel()
	}
	p.mu.Unlock()
	p.wg.Wait()
}
