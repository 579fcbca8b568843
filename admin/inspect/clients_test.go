package inspect

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

func TestProxiesToSample(t *testing.T) {
	state := admin.State{Groups: []fleet.Assessment{{Name: "main"}}, Records: fleet.State{Proxies: map[string]fleet.ProxyRecord{}}}
	for name, edit := range map[string]func(*fleet.ProxyRecord){
		"current": func(*fleet.ProxyRecord) {},
		"gone":    func(p *fleet.ProxyRecord) { p.Alive = false },
		"idle":    func(p *fleet.ProxyRecord) { p.Report.Groups[0].State = fleet.RouteIdle },
		"other":   func(p *fleet.ProxyRecord) { p.Report.Groups[0].Group = "other" },
		"stopped": func(p *fleet.ProxyRecord) { p.Report.State = fleet.ProxyStopped },
	} {
		p := fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{Name: name, State: fleet.ProxyServing,
			Groups: []fleet.ProxyGroup{{Group: "main", State: fleet.RouteActive}}}}
		edit(&p)
		state.Records.Proxies[name] = p
	}
	var got []string
	for _, p := range proxiesToSample(state, "main") {
		why, _, _ := strings.Cut(p.whySilent, ";")
		got = append(got, fmt.Sprint(p.name, " ", p.awaited, " ", why))
	}
	const want = "current true it did not answer, gone false it is offline"
	if strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestSampleRequestIsRepeated checks that a proxy that misses the first request can still get the same one.
func TestSampleRequestIsRepeated(t *testing.T) {
	t.Parallel()
	server, network := proxytest.Start(t), redis.Network{Timeout: waittest.Limit}
	proxy, err := network.Attend(t.Context(), server.Addr, proxytest.Password)
	errtest.Must(t, err)
	sm := &sampling{Servers: shards.Servers{Network: network, Password: proxytest.Password}, request: time.Now(), count: 1}
	ctx, cancel := context.WithCancel(t.Context())
	var requesting sync.WaitGroup
	defer requesting.Wait()
	defer cancel()
	requesting.Go(func() {
		sm.queryProxies(ctx, server.Addr, true)
		proxy.Close()
	})
	for i := range 2 {
		if request, err := proxy.Next(); err != nil || request.At.UnixMicro() != sm.request.UnixMicro() {
			t.Fatalf("request %d: %+v, %v", i+1, request, err)
		}
	}
}

// TestClientsFailsIfNothingWasSampled has a master at maxclients without an agent, and a replica without clients.
func TestClientsFailsIfNothingWasSampled(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t)
	replica := proxytest.Start(t).Follow(t, master)
	replica.Do("CLIENT", "SETNAME", "redfleet-test")
	master.Do("CONFIG", "SET", "maxclients", "1")
	g := admin.LiveGroup{State: admin.State{Groups: []fleet.Assessment{{Name: "main"}}}, Record: fleet.Group{Name: "main"},
		Servers: shards.Servers{Addrs: []fleet.Addr{master.Addr, replica.Addr}, Password: proxytest.Password}}
	list, _, err := SampleClients(t.Context(), new(admin.Client).Begin("clients", admin.Unattended{}), g, 1)
	if err == nil || !strings.Contains(err.Error(), "server "+master.Addr.String()) {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestMarkProxyHosts(t *testing.T) {
	entries := []stats.SlowEntry{{Client: "nat:1"}, {Client: "nat:2", Proxy: "p1"}, {Client: "own:1"}, {Client: "app:1"}, {}}
	markProxyHosts(entries, []sampledProxy{{name: "p2", host: "own"}, {name: "p3"}})
	var got []string
	for _, e := range entries {
		got = append(got, e.MaybeProxy)
	}
	if strings.Join(got, ",") != "p1,,p2,," {
		t.Errorf("got %q", got)
	}
}
