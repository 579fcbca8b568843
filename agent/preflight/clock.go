package preflight

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// ClockPath is where the agent's role check server serves the time, as one line in RFC 3339 format
// with nanoseconds.
const ClockPath = "/clock"

// clockFact is the offset of another node's clock from the local clock.
type clockFact struct {
	node string
	// ahead is the offset, accurate to within bound. If read is false, it is estimated from the
	// node's last report.
	ahead, bound time.Duration
	read         bool
	// why is the reason that read is false.
	why string
}

// The clocks need not be correct; they only have to agree.
const (
	clockWarn = time.Second
	clockFail = 30 * time.Second
	// reportEvery is the maximum age of a live agent's report: the 90 s interval plus a margin for
	// Consul.
	reportEvery = 100 * time.Second
)

func gatherClocks(ctx context.Context, in *Input) ([]clockFact, error) {
	hosts := in.peerHosts()
	nodes := slices.Sorted(maps.Keys(hosts))
	facts := make([]clockFact, len(nodes))
	_, port, err := net.SplitHostPort(in.Config.HTTP)
	if err != nil {
		return nil, nil // the agent's port is unknown until the node has an address
	}
	transport := &http.Transport{DisableKeepAlives: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: max(dialTimeout, in.timeout)}
	var wait sync.WaitGroup
	for i, node := range nodes {
		wait.Go(func() {
			facts[i] = in.clockOf(ctx, client, node, net.JoinHostPort(hosts[node], port))
		})
	}
	wait.Wait()
	return facts, nil
}

// peerHosts maps peer names to their known addresses.
func (in *Input) peerHosts() map[string]string {
	hosts := map[string]string{}
	for _, p := range in.Plan.Peers {
		if p.Host != "" {
			hosts[p.Node] = p.Host
		}
	}
	return hosts
}

// clockOf queries a node's agent, falling back to the time of its last report.
func (in *Input) clockOf(ctx context.Context, client *http.Client, node, at string) clockFact {
	f, err := in.measureClock(ctx, client, at)
	f.node = node
	if err == nil {
		f.read = true
		return f
	}
	f.why = err.Error()
	if in.State == nil {
		return f
	}
	if r, found := in.State.Reports[node]; found && r.Alive && !r.Report.At.IsZero() {
		// The report was written before it was read, and at most reportEvery before.
		f.ahead = r.Report.At.Sub(in.State.Now) + reportEvery/2
		f.bound = reportEvery / 2
	}
	return f
}

// measureClock measures the clock offset of the agent at the given address, to within half the round trip.
func (in *Input) measureClock(ctx context.Context, client *http.Client, at string) (clockFact, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+ClockPath, nil)
	if err != nil {
		return clockFact{}, err
	}
	began, started := in.now(), time.Now()
	resp, err := client.Do(req)
	if err != nil {
		return clockFact{}, err
	}
	defer func() { _ = resp.Body.Close() }()
	took := time.Since(started)
	body, err := io.ReadAll(io.LimitReader(resp.Body, 100))
	if err != nil {
		return clockFact{}, err
	}
	theirs, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(string(body)))
	if err != nil || resp.StatusCode != http.StatusOK {
		return clockFact{}, fmt.Errorf("%s did not report its time: it is not a redfleet agent", at)
	}
	half := took / 2
	return clockFact{ahead: theirs.Sub(began.Add(half)), bound: half + time.Millisecond}, nil
}

func checkClocks(in *Input, facts []clockFact) Finding {
	if len(facts) == 0 {
		return none("no other nodes are known to compare clocks with")
	}
	var bad, seen, unread []string
	worst := time.Duration(0)
	for _, f := range facts {
		proved := max(0, f.ahead.Abs()-f.bound)
		switch {
		case !f.read && proved == 0:
			unread = append(unread, f.node)
		case proved > clockWarn:
			bad = append(bad, f.String())
		default:
			seen = append(seen, f.String())
		}
		worst = max(worst, proved)
	}
	const do = "run the same time service on all nodes (apt-get install systemd-timesyncd, or chrony); check timedatectl on each"
	switch {
	case worst > clockFail:
		return fail(do, "%s", strings.Join(bad, "; "))
	case len(bad) > 0:
		return warn(do, "%s", strings.Join(bad, "; "))
	case len(seen) == 0:
		return none("the agents of %s are not responding, and no report shows a difference (of more than %v)",
			strings.Join(unread, ", "), reportEvery)
	case len(unread) > 0:
		return ok("%s; not checked: %s", strings.Join(seen, "; "), strings.Join(unread, ", "))
	}
	return ok("%s", strings.Join(seen, "; "))
}

// String formats the offset with its error bound.
func (f clockFact) String() string {
	word := "ahead"
	if f.ahead < 0 {
		word = "behind"
	}
	resolution := time.Millisecond
	if f.bound > time.Second/2 {
		resolution = 100 * time.Millisecond
	}
	return fmt.Sprintf("%s is %v %s (± %v)", f.node, f.ahead.Abs().Round(resolution), word, f.bound.Round(time.Millisecond))
}
