package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// pollInterval is the poll interval while only Consul services are pending. A blocking query per
// service would be no faster.
const pollInterval = 5 * time.Millisecond

// formingInterval is the minimum interval between reads of the records while the group is forming.
const formingInterval = 100 * time.Millisecond

// progressInterval is the interval between progress messages for an unchanged state.
const progressInterval = 2 * time.Second

// await watches the records and returns the fleet's state once it is verified and the given proxies
// are ready.
func (l *Lab) await(ctx context.Context, client *consul.Client, proxies []Proxy) (fleet.State, error) {
	watching, stop := context.WithCancel(ctx)
	changes := make(chan []consul.Entry, 1)
	var watches sync.WaitGroup
	watches.Go(func() { watchRecords(watching, client, changes) })
	defer func() { stop(); watches.Wait() }()

	wait := &waiter{lab: l, client: client, proxies: proxies, reportedAt: time.Now()}
	for {
		var again <-chan time.Time
		if wait.onServices {
			again = time.After(pollInterval)
		}
		select {
		case <-ctx.Done():
			return fleet.State{}, wait.timeoutError(ctx.Err())
		case name := <-l.units.Exits():
			return fleet.State{}, l.exitError(ctx, name)
		case wait.entries = <-changes:
		case <-again:
		}
		if w, done := wait.check(ctx); done {
			return w, nil
		}
	}
}

// watchRecords keeps the latest records in changes until ctx is canceled. It reads them only every formingInterval
// until the group has formed, because reading every report takes CPU time from the nodes that it waits for.
func watchRecords(ctx context.Context, client *consul.Client, changes chan []consul.Entry) {
	keys := fleet.KeysOf(Fleet)
	forming, formed := context.WithCancel(ctx)
	defer formed()
	var watches sync.WaitGroup
	defer watches.Wait()
	// Watches return only when canceled.
	watches.Go(func() {
		_ = client.WatchKey(forming, keys.Group(Group), func(e consul.Entry, _ bool) {
			if g, err := records.Decode[fleet.Group](e.Key, e.Value); err == nil && g.Phase == fleet.PhaseServing {
				formed()
			}
		})
	})
	_ = client.WatchPrefix(ctx, keys.Prefix(), func(e []consul.Entry) {
		select {
		case <-changes: // drop the unread, outdated snapshot
		default:
		}
		changes <- e
		_ = ctxtime.Sleep(forming, formingInterval)
	})
}

// waiter holds the state of await.
type waiter struct {
	lab        *Lab
	client     *consul.Client
	entries    []consul.Entry
	decoded    records.Cache
	reported   fleet.GroupState
	reportedAt time.Time
	group      fleet.Assessment
	status     fleetstatus.Verdict
	// proxies must be ready. silent names a proxy that is not.
	proxies []Proxy
	silent  string
	// onServices is true if the records pass and only services remain to check.
	onServices bool
}

// check verifies the records and, if they pass, the Consul services.
func (s *waiter) check(ctx context.Context) (fleet.State, bool) {
	w := s.decoded.StateOf(Fleet, s.entries, time.Now())
	s.onServices = s.verify(w)
	if !s.onServices {
		return w, false
	}
	services, err := records.Services(ctx, s.client, w.Spec)
	if err != nil {
		return w, false
	}
	w.Services = services
	return w, s.verify(w)
}

func (s *waiter) verify(w fleet.State) bool {
	groups := s.lab.Assess(w)
	s.status = fleetstatus.New(w, groups)
	serving := len(groups) > 0
	s.silent = ""
	for _, g := range groups {
		for _, p := range s.proxies {
			ready := func(is fleet.ProxyStatus) bool { return is.Name == p.Name && is.OK }
			if g.Name == Group && !slices.ContainsFunc(g.Proxies, ready) {
				s.silent = p.Name
			}
		}
		s.group = g
		serving = serving && (g.State == fleet.GroupServing || g.State == fleet.GroupStandby)
		s.report(g)
	}
	return serving && s.status.OK && s.silent == ""
}

// report reports state changes, and periodically the reason for an unchanged state.
func (s *waiter) report(g fleet.Assessment) {
	switch {
	case g.State != s.reported && len(s.proxies) == 0: // the wait for the group, before that for proxies, has shown it
		s.lab.progress("%s", g.State)
	case time.Since(s.reportedAt) > progressInterval:
		s.lab.progress("%s: %s", g.State, g.Reason)
	default:
		return
	}
	s.reported, s.reportedAt = g.State, time.Now()
}

// timeoutError turns a timeout into an error that lists what is still pending.
func (s *waiter) timeoutError(cause error) error {
	if !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	lines := []string{fmt.Sprintf("group %s is %s: %s", Group, s.group.State, s.group.Reason)}
	if s.group.State == "" {
		lines = []string{"no status for group " + Group + " yet"}
	}
	for _, c := range s.status.Failed() {
		lines = append(lines, fmt.Sprintf("  %s: %s; expected: %s", c.Name, c.Seen, c.Want))
	}
	if s.silent != "" {
		lines = append(lines, "  the proxy of "+s.silent+" has not reported that it is ready")
	}
	return fmt.Errorf("%w within --timeout and is still running: %s\nto investigate, run: . %s; redfleet status; the logs are under %s",
		ErrNotVerified, strings.Join(lines, "\n"), s.lab.EnvFile(), s.lab.Dir)
}
