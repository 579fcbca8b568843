package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	daemon "github.com/redfleet/redfleet/proxy"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/relay"
)

// ownHost places a proxy on its own host, which partitions and power losses never affect.
const ownHost = "apart"

// addProxies adds two proxies to some schedules. A proxy on a node is partitioned with it. Proxies on
// their own hosts both still reach an isolated master, so writes to its successor must wait for the
// fence.
func (s *Schedule) addProxies() {
	r := seededRand(s.Seed).source("proxies")
	if r.IntN(4) != 0 {
		return
	}
	s.Proxy = "n" + strconv.Itoa(1+r.IntN(nodeCount))
	if s.has(Isolate) && r.IntN(2) == 0 {
		s.Proxy = ownHost
	}
}

// NewProxySchedule generates a partition of the initial master in a group with proxies, which is
// rare in ordinary schedules. One seed in three cuts off a proxy instead.
func NewProxySchedule(seed uint64) Schedule {
	if r := seededRand(seed).source("cut-off proxy"); r.IntN(3) == 0 {
		return newCutOffProxySchedule(seed, r)
	}
	r := seededRand(seed).source("proxies")
	s := Schedule{Seed: seed, Persist: true, Proxy: []string{ownHost, "n1", "n2"}[r.IntN(3)]}
	cut := Event{At: 8*time.Second + random(r, 2*time.Second), Kind: Isolate, Target: "n1", Other: "n2", For: 2*time.Second + random(r, 6*time.Second)}
	if s.Proxy == "n2" && r.IntN(2) == 0 {
		cut.Kind = CutOneWay
	}
	if r.IntN(4) == 0 { // heals just before TCP's fifth retransmission, which then finds the old master still a master
		cut.For = 6150 * time.Millisecond
	}
	if s.Evidence = r.IntN(2) == 0; s.Evidence && r.IntN(2) == 0 { // down_after is 5 s, so leases lapse before the failover
		cut.For += 5 * time.Second
	}
	s.Events = []Event{{At: time.Second, Kind: Apply, Target: "main"}, cut}
	return s
}

// newCutOffProxySchedule replaces a master that no sentinel doubts, while one proxy cannot hear of that. Its lease is then
// still valid, so only the fence keeps the other proxy from the new master.
func newCutOffProxySchedule(seed uint64, r *rand.Rand) Schedule {
	s := Schedule{Seed: seed, Persist: true, Evidence: true, Proxy: spare}
	at := 11*time.Second + random(r, 2*time.Second)
	s.add(time.Second, Apply, "main", 0)
	s.add(at, StopAbort, "n1", oneOf(r, 20*time.Millisecond, 50*time.Millisecond, 300*time.Millisecond))
	for _, other := range []string{"n2", "n3"} {
		cut := Event{At: at + random(r, 100*time.Millisecond), Kind: Cut, Target: spare, Other: other, For: 3 * time.Second}
		s.Events = append(s.Events, cut)
	}
	s.sort()
	return s
}

// proxy runs the real relay and watcher for group main, with a minimal daemon.
type proxy struct {
	w          *World
	name, host string
	// known is the route stored on disk, or nil before the first arrives.
	known atomic.Pointer[fleet.Route]
	// onlyKey, unless 0, numbers the one key that its writers use, so that none of them waits for another shard.
	onlyKey atomic.Int32
}

func (w *World) newProxies() (all []*proxy) {
	for i, place := range []string{w.schedule.Proxy, ownHost} {
		pr := &proxy{w: w, name: fmt.Sprintf("p%d/proxy", i+1), host: fmt.Sprintf("10.0.0.%d", 31+i)}
		if at := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == place }); at >= 0 {
			pr.name, pr.host = place+"/proxy", w.nodes[at].host
		}
		all = append(all, pr)
	}
	return all
}

// run runs one proxy process. Its clients share its host and exit with it.
func (pr *proxy) run(ctx context.Context, p *process) error {
	client, err := consul.New(consul.Options{Transport: p, Jitter: p.jitter})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, end := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer end()
	news := make(chan struct{}, 1)
	tasks.Go(func() {
		_ = client.WatchPrefix(ctx, keys.Routes(), func(entries []consul.Entry) { pr.learn(entries); signal(news) }, keys.Routes())
	})
	var served *serving
	for group := ""; ctx.Err() == nil; {
		route := pr.known.Load()
		if route != nil && served == nil {
			served, group = pr.serve(ctx, p, *route, &tasks), route.GroupID
		}
		switch {
		case route == nil:
		case route.GroupID != group:
			p.kill()
		default:
			if err := served.follow(pr.w, *route); err != nil {
				return err
			}
		}
		select {
		case <-news:
		case <-ctx.Done():
		}
	}
	return nil
}

func (pr *proxy) learn(entries []consul.Entry) {
	for _, e := range entries {
		if route, err := records.Decode[fleet.Route](e.Key, e.Value); err == nil && route.Group == "main" {
			if was := pr.known.Load(); was != nil {
				route = daemon.MergeRoute(*was, route)
			}
			pr.known.Store(&route)
		}
	}
}

func (pr *proxy) serve(ctx context.Context, p *process, route fleet.Route, tasks *sync.WaitGroup) *serving {
	c, log := specfile.ProxyConfig{}.WithDefaults(), pr.w.logger(p)
	watcher := discovery.New(discovery.Options{Dialer: lateDialer{p}, Log: log, Changed: func() {}}, route)
	r := relay.New(relay.Options{Name: "sim", Cluster: route.Topology == fleet.Cluster, Clients: new(atomic.Int64), Poller: newPoller(p),
		Limits: relay.Limits{Clients: c.MaxClients, ClientBuffer: c.ClientBufferMB << 20, GroupBuffer: c.GroupBufferMB << 20, Wait: proxyWait},
		Dial:   p.DialContext, Watcher: watcher, Log: log})
	tasks.Go(func() { r.Run(ctx) })
	tasks.Go(func() { watcher.Run(ctx, r) })
	for i := range writersOfProxy {
		wr := &writer{x: pr, p: p, relay: r, name: fmt.Sprintf("%s.%d.%d", pr.name, p.life, i+1)}
		tasks.Go(func() { wr.run(ctx) })
	}
	return &serving{relay: r, watcher: watcher}
}

// proxyWait is how long a command waits for a master. Many faults last longer, so some commands
// time out.
const proxyWait = 5 * time.Second
