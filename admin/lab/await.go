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
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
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
		if state, done := wait.check(ctx); done {
			return state, nil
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
		wakeup.Received(changes) // drop the unread, outdated snapshot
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
func (wa *waiter) check(ctx context.Context) (fleet.State, bool) {
	state := wa.decoded.StateOf(Fleet, wa.entries, time.Now())
	wa.onServices = wa.verify(state)
	if !wa.onServices {
		return state, false
	}
	services, err := records.Services(ctx, wa.client, state.Spec)
	if err != nil {
		return state, false
	}
	state.Services = services
	return state, wa.verify(state)
}

func (wa *waiter) verify(state fleet.State) bool {
	groups := wa.lab.Assess(state)
	wa.status = fleetstatus.New(state, groups)
	serving := len(groups) > 0
	wa.silent = ""
	for _, a := range groups {
		for _, p := range wa.proxies {
			ready := func(is fleet.ProxyStatus) bool { return is.Name == p.Name && is.OK }
			if a.Name == Group && !slices.ContainsFunc(a.Proxies, ready) {
				wa.silent = p.Name
			}
		}
		wa.group = a
		serving = serving && (a.State == fleet.GroupServing || a.State == fleet.GroupStandby)
		wa.report(a)
	}
	return serving && wa.status.OK && wa.silent == ""
}

// report reports state changes, and periodically the reason for an unchanged state.
func (wa *waiter) report(a fleet.Assessment) {
	switch {
	case a.State != wa.reported && len(wa.proxies) == 0: // the wait for the group, before that for proxies, has shown it
		wa.lab.progress("%s", a.State)
	case time.Since(wa.reportedAt) > progressInterval:
		wa.lab.progress("%s: %s", a.State, a.Reason)
	default:
		return
	}
	wa.reported, wa.reportedAt = a.State, time.Now()
}

// timeoutError turns a timeout into an error that lists what is still pending.
func (wa *waiter) timeoutError(cause error) error {
	if !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	lines := []string{fmt.Sprintf("group %s is %s: %s", Group, wa.group.State, wa.group.Reason)}
	if wa.group.State == "" {
		lines = []string{"no status for group " + Group + " yet"}
	}
	for _, c := range wa.status.Failed() {
		lines = append(lines, fmt.Sprintf("  %s: %s; expected: %s", c.Name, c.Seen, c.Want))
	}
	if wa.silent != "" {
		lines = append(lines, "  the proxy of "+wa.silent+" has not reported that it is ready")
	}
	return fmt.Errorf("%w within --timeout and is still running: %s\nto investigate, run: . %s; redfleet status; the logs are under %s",
		ErrNotVerified, strings.Join(lines, "\n"), escape.Shell(wa.lab.EnvFile()), wa.lab.Dir)
}
