package metrics

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
)

// polled is a server that executes 100 commands between two polls, which are a second apart.
type polled struct {
	usageRecorder
	now  time.Time
	goal fleet.InstanceGoal
	info redis.Info
}

func newPolled() *polled {
	return &polled{now: time.Unix(1_800_000_000, 0), goal: fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", GroupID: "1", Addr: fleet.Addr{Host: "127.0.0.1", Port: 6379}},
		info: redis.Info{RunID: "a", Role: fleet.RoleMaster, Keys: 8, Libraries: 1, Commands: 1e6}}
}

func (p *polled) poll(times int) stats.Reading {
	for range times {
		p.now = p.now.Add(time.Second)
		p.info.Commands, p.info.Hits, p.info.Misses = p.info.Commands+100, p.info.Hits+30, p.info.Misses+10
		p.Record(p.now, p.goal, &p.info)
	}
	return p.readings(p.now, "main")[0]
}

func TestRatesSurviveResets(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.poll(12)
	p.info.Commands = 0 // CONFIG RESETSTAT
	p.poll(11)
	p.info.RunID, p.info.Commands = "b", 1e9
	r := p.poll(9)
	if f := r.Figures; f.Commands != 100 || *f.HitRate != 0.75 || f.Keys != 7 {
		t.Errorf("%+v", f)
	}
	h := stats.NewHistory([]stats.Reading{r}, nil, p.now)
	for i, rate := range h.Commands {
		if rate == nil || *rate != 100 || len(h.Commands) != 6 {
			t.Errorf("sample %d of %d: %v", i, len(h.Commands), r.Samples)
		}
	}
}

func TestSamplesAreBounded(t *testing.T) {
	t.Parallel()
	p := newPolled()
	if n := len(p.poll(2 * 3600).Samples); n != 721 {
		t.Errorf("%d samples after two hours", n)
	}
	p.info.Role = fleet.RoleReplica
	if n := len(p.poll(1800).Samples); n != 361 {
		t.Errorf("%d samples after half an hour as a replica", n)
	}
	p.now = p.now.Add(-time.Hour)
	if n := len(p.poll(1).Samples); n != 0 {
		t.Errorf("%d samples are in the future", n)
	}
	p.goal.Site = &fleet.SiteGoal{Site: fleet.Site{State: fleet.SiteStandby}}
	if n := len(p.poll(10).Samples); n != 2 {
		t.Errorf("%d samples after 10 s in a standby site", n)
	}
	p.goal.GroupID = "2"
	if n := len(p.poll(1).Samples); n != 0 {
		t.Errorf("a new group of the same name has %d samples", n)
	}
}

func TestSwitchoverLeavesNoGap(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.poll(9)
	p.info.Role = fleet.RoleReplica
	if r := p.poll(10); len(r.Samples) != 2 {
		t.Errorf("want the samples at 5 and 10 s: %v", r.Samples)
	}
}

func TestOldFiguresAreNotServed(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.poll(10)
	if r := p.readings(p.now.Add(time.Minute), "main")[0]; r.Figures != nil {
		t.Errorf("a minute after the last poll: %+v", r)
	}
	p.Record(p.now, p.goal, nil)
	if r := p.readings(p.now, "main")[0]; r.Figures != nil || len(r.Samples) != 2 {
		t.Errorf("after a failed poll: %+v", r)
	}
}

// remote is a master that responds after delay, on the clock of p.
type remote struct {
	p     *polled
	addr  fleet.Addr
	delay time.Duration
	err   error
}

func (re *remote) Addr() fleet.Addr { return re.addr }

func (re *remote) ProxyClients(context.Context) (int64, error) {
	re.p.now = re.p.now.Add(re.delay)
	return 40, re.err
}

func (re *remote) Info(context.Context) (redis.Info, error) {
	return redis.Info{RunID: "m", Role: fleet.RoleMaster, Clients: 2, Commands: 7 * re.p.now.Unix()}, re.err
}

// sample polls the server and samples its master once a second.
func (re *remote) sample(times int) (r stats.Reading) {
	for range times {
		re.p.poll(1)
		re.addr = re.p.Master(re.p.now, re.p.goal.ID)
		re.p.Sample(context.Background(), func() time.Time { return re.p.now }, re.p.goal.ID, re)
		re.p.now = re.p.now.Truncate(time.Second)
	}
	return re.p.poll(1)
}

func TestAReplicaHasTheHistoryOfItsMaster(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.info.Role, p.info.Master, p.info.LinkUp = fleet.RoleReplica, fleet.Addr{Host: "127.0.0.2", Port: 6379}, true
	master := &remote{p: p, delay: 3 * time.Millisecond}
	if f := master.sample(22).Figures; f.Clients != 0 || f.Latency != nil {
		t.Errorf("the replica has its master's figures: %+v", f)
	}
	p.info.Role, p.info.LinkUp = fleet.RoleMaster, false
	h := stats.NewHistory([]stats.Reading{master.sample(10)}, nil, p.now)
	got, _ := json.Marshal([]any{h.Commands, h.Clients, h.Latency})
	if want := `[[7,7,7,7,100,100],[42,42,42,42,40,40],[3000,3000,3000,3000,3000,3000]]`; string(got) != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

func TestLatency(t *testing.T) {
	t.Parallel()
	master := &remote{p: newPolled(), delay: time.Millisecond, err: redis.ErrUnreachable}
	if latency := master.sample(10).Figures.Latency; latency != nil {
		t.Errorf("a refused connection took %d µs", *latency)
	}
	master.delay = 2 * time.Second
	master.sample(1)
	master.delay, master.err = time.Millisecond, nil
	for _, want := range []int64{2_000_000, 1000} {
		if latency := *master.sample(3).Figures.Latency; latency != want {
			t.Errorf("after a timeout, the latency is %d µs, want %d", latency, want)
		}
	}
}

func TestFetch(t *testing.T) {
	t.Parallel()
	p := newPolled()
	p.info.Replicas = []redis.Replica{{Addr: fleet.Addr{Host: "a", Port: 1}, State: redis.Online, LagBytes: 5}, {State: "wait_bgsave", LagBytes: 9}}
	p.poll(10)
	serve := func(h http.Handler) fleet.Report {
		server := httptest.NewServer(h)
		t.Cleanup(server.Close)
		return fleet.Report{Address: "127.0.0.1", HTTP: strings.Replace(server.Listener.Addr().String(), "127.0.0.1", "0.0.0.0", 1)}
	}
	agent := serve(p.Handler(func() time.Time { return p.now }, func(context.Context, fleet.Addr) ([]stats.SlowEntry, error) {
		return []stats.SlowEntry{{Command: "KEYS"}}, nil
	}))
	for group, want := range map[string][3]int{"": {1, 0, 0}, "main": {1, 2, 1}, "other": {}} {
		readings, err := FetchUsage(t.Context(), nil, agent, group)
		got := [3]int{len(readings)}
		for _, r := range readings {
			if got[1], got[2] = len(r.Samples), len(r.Slow); *r.Figures.Lag != 5 || len(r.Lags) != 1 {
				t.Errorf("lag: %+v", r)
			}
		}
		if err != nil || got != want {
			t.Errorf("group %q: readings, samples and slow entries are %v, want %v; %v", group, got, want, err)
		}
	}

	local := fleet.Report{Address: "n2.invalid", HTTP: strings.Replace(agent.HTTP, "0.0.0.0", "127.0.0.1", 1)}
	if _, err := FetchUsage(t.Context(), nil, local, ""); err == nil || !strings.Contains(err.Error(), "only on loopback") {
		t.Errorf("another node's agent on loopback: %v", err)
	}
	p.goal.Addr.Host = local.Address
	p.poll(1)
	if readings, err := FetchUsage(t.Context(), nil, local, ""); err != nil || len(readings) != 1 {
		t.Errorf("this node's agent on loopback: %v, %v", readings, err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stuck := serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { cancel(); <-r.Context().Done() }))
	noRoute := serve(http.NotFoundHandler())
	if _, err := FetchUsage(t.Context(), nil, noRoute, ""); err == nil || !strings.Contains(err.Error(), "status 404") {
		t.Errorf("an agent without the route: %v", err)
	}
	if _, err := FetchUsage(ctx, nil, stuck, ""); err == nil || !strings.Contains(err.Error(), "no response") {
		t.Errorf("a stuck agent: %v", err)
	}
}
