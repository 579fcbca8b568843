package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/drill/recorder"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// baseline is the baseline period of writes before the fault.
	baseline = 2 * time.Second
	// writePause is the delay between a client's writes.
	writePause = 20 * time.Millisecond
	// keyTTL is the TTL of the drill's keys, in case it is killed.
	keyTTL = time.Hour
	// cleanupTimeout bounds the removal of the keys.
	cleanupTimeout = 10 * time.Second
	// pollInterval is the polling interval.
	pollInterval = 250 * time.Millisecond
)

// Run performs the drill under the lock. It repeats the checks first, since the group may have changed
// after the operator confirmed. A started drill always returns a report, even with an error.
func Run(ctx context.Context, o Options) (out Outcome, err error) {
	runner, request := o.Runner(), o.Request()
	err = runner.WithLock(ctx, request, func(ctx context.Context, f switchover.Finding, session string) (err error) {
		ctx, cancel := ctxtime.WithIdleTimeout(ctx, runner.LockTTL(request), o.lastAdvance)
		defer cancel()
		out, err = runLocked(ctx, o, f, session)
		return err
	})
	return out, err
}

// drillRun is a running drill.
type drillRun struct {
	o     Options
	f     switchover.Finding
	group switchover.Observer
	// session holds the lock.
	session string
	r       *recorder.Recorder
	fault   history.Fault
	// broken lists violations that the clients' history does not show.
	broken []string
}

func runLocked(ctx context.Context, o Options, f switchover.Finding, session string) (Outcome, error) {
	password, via := f.Access()
	at := time.Now()
	clients := recorderOptions(f.Target, password)
	state, err := records.LoadState(ctx, o.Client, o.Fleet, at, false)
	if err != nil {
		return Outcome{}, err
	}
	trusted := trustedDialer{cmp.Or[redis.Dialer](via.Dialer, new(net.Dialer)), hostsOf(state, f.Target), o.Proxies}
	clients.Dial, clients.As = trusted.DialContext, state.Admin(o.Group)
	if f.Target.Synchronous {
		if err := addProxies(ctx, o, state, trusted, &clients); err != nil {
			return Outcome{}, err
		}
	}
	r, err := recorder.Start(ctx, clients)
	if err != nil {
		return Outcome{}, err
	}
	observer := switchover.Observer{Runner: o.Runner(), Request: o.Request(), Finding: f}
	run := &drillRun{o: o, f: f, group: observer, session: session, r: r}
	err = run.measureBaseline(ctx)
	if err == nil {
		if err = run.injectFault(ctx); err == nil {
			run.awaitRecovery(ctx)
		}
	}
	h := history.History{Title: fmt.Sprintf("drill %s of %s", o.Kind, o.Group), Groups: []history.Group{r.Stop()}, Length: r.Now()}
	for _, m := range f.Target.Servers {
		h.Nodes = append(h.Nodes, m.Node)
	}
	if run.fault.Number > 0 {
		h.Faults = []history.Fault{run.fault}
	}
	out := Outcome{History: h, Checked: history.Check(h)}
	out.Report = drill.Report{Move: f.Change(at), Kind: o.Kind}.Fill(h, out.Checked)
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	out.Report.MasterAfter = run.group.MasterNode(ending)
	cleaning := r.Clean(ending)
	out.Report.Cleaned = cleaning == nil
	if cleaning != nil {
		cleaning = fmt.Errorf("some drill keys may remain (they start with %s and expire after %s): %w", keyPrefix, keyTTL, cleaning)
	}
	return out, errors.Join(err, cleaning)
}

const keyPrefix = "redfleet:drill"

// recorderOptions returns a light workload: two writers at 50 writes per second each, one using WAIT, and
// eight probes per second per server.
func recorderOptions(t decide.Target, password secret.Password) recorder.Options {
	o := recorder.Options{Group: t.Group, MasterName: t.MasterName, Durability: t.Durability, Password: password.Reveal(), OpenSentinels: t.Open,
		Servers: map[string]string{}, Prefix: keyPrefix + ":" + ulid.Make().String(), Life: keyTTL, Writers: 1, WaitWriters: 1,
		WritePause: writePause, ProbePause: 125 * time.Millisecond, ReadPause: 250 * time.Millisecond}
	for _, m := range t.Servers {
		o.Servers[m.Node] = m.Addr.String()
	}
	for _, m := range t.Sentinels {
		o.Sentinels = append(o.Sentinels, m.Addr.String())
	}
	for _, addr := range t.Shard.Cluster {
		o.Cluster = append(o.Cluster, addr.String())
	}
	if t.Shard.Tag != "" {
		o.Prefix += ":{" + t.Shard.Tag + "}"
	}
	return o
}

// measureBaseline waits for the baseline period and fails if writes are not acknowledged.
func (r *drillRun) measureBaseline(ctx context.Context) error {
	r.o.Progress("writing for %s to measure a baseline", baseline)
	if err := ctxtime.Sleep(ctx, baseline); err != nil {
		return err
	}
	if n, last := r.r.Acknowledged(); n == 0 || r.r.Now()-last > time.Second {
		return fmt.Errorf("%w: the drill's test writes are not acknowledged; check that this host can reach the servers and sentinels of group %q",
			switchover.ErrRefused, r.o.Group)
	}
	if writer := r.r.Stuck(0); writer != "" {
		return fmt.Errorf("%w: the writes of test client %s are not acknowledged; see: redfleet status %s", switchover.ErrRefused, writer, r.o.Group)
	}
	return nil
}
