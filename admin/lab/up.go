package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/text"
)

// ErrNotVerified means that the lab started but did not pass verify in time.
var ErrNotVerified = errors.New("the lab was not verified")

// Result is the outcome of Up.
type Result struct {
	Lab *Lab
	// Took is the time from the first process start to verification, or 0 if nothing was started.
	Took   time.Duration
	Status fleetstatus.Status
	// AdminURL is the URL of the web UI with the proof of the fleet key, which admins need without Consul ACLs.
	AdminURL string
}

// Up starts any of the lab's processes that are not running and waits until verify passes. A
// stopped lab resumes with its data and identity. If ctx expires, the error wraps ErrNotVerified
// and lists what is pending.
//
// Port conflicts and a missing engine are detected before anything starts.
func Up(ctx context.Context, o Options, asked Plan) (Result, error) {
	l, err := openOrCreate(o, asked)
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = l.Close() }()
	client, err := l.dial()
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	if err := l.preflight(ctx, client); err != nil {
		return Result{}, err
	}
	record := l.savePlan
	if !l.known {
		record = l.create
	}
	if err := record(); err != nil {
		return Result{}, err
	}
	if err := l.writeFiles(); err != nil {
		return Result{}, err
	}
	started, err := l.startAll(ctx, client)
	if err != nil {
		return Result{}, err
	}
	state, err := l.await(ctx, client, nil)
	if err != nil {
		return Result{}, err
	}
	if l.Plan.Proxy {
		if err := l.awaitProxies(ctx, state); err != nil {
			return Result{}, err
		}
		if state, err = l.await(ctx, client, l.Plan.Proxies()); err != nil {
			return Result{}, err
		}
	}
	key, err := keystore.Fleet(ctx, l.KeyFile())
	if err != nil {
		return Result{}, err
	}
	r := Result{Lab: l, Status: fleetstatus.NewStatus(Fleet, l.Assess(state)), AdminURL: l.WebURL() + "#proof=" + key.Proof(Fleet)}
	if !started.IsZero() {
		r.Took = time.Since(started)
	}
	return r, l.saveRecords(ctx, client)
}

// preflight checks the engine, ports and Consul prefix.
func (l *Lab) preflight(ctx context.Context, client *consul.Client) error {
	found, err := engine.Find(ctx, l.Plan.engine(), l.Plan.RedisServer)
	if errors.Is(err, engine.ErrOther) && !l.known {
		if found, err = engine.Find(ctx, fleet.EngineValkey, l.Plan.RedisServer); err == nil {
			l.Plan.Engine = found.Name
		}
	}
	if errors.Is(err, engine.ErrOther) {
		return fmt.Errorf("this lab's group runs %s, but --redis-server %s is a different engine; choose another --dir to use it", l.Plan.engine(), l.Plan.RedisServer)
	}
	if err != nil {
		return err
	}
	l.server = found.Server
	var procs []Process
	if l.known {
		if procs, err = l.Processes(ctx); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(procs, func(p Process) bool { return p.State == fleet.UnitActive }); l.swapped && i >= 0 {
		return fmt.Errorf("--redis-server %s: %s is still running in this lab; run `redfleet lab down --keep-data` first", l.Plan.RedisServer, procs[i].Name)
	}
	if err := l.checkPorts(procs); err != nil {
		return err
	}
	if l.Plan.Consul == "" || l.known {
		return nil
	}
	return l.checkNoOther(ctx, client)
}

// checkNoOther fails if Consul already holds a lab, because two fleets under one prefix would merge
// (hazard K8).
func (l *Lab) checkNoOther(ctx context.Context, client *consul.Client) error {
	prefix := fleet.KeysOf(Fleet).Prefix()
	found, err := client.Keys(ctx, prefix)
	if err != nil {
		return fmt.Errorf("Consul at %s: %w", l.Plan.Consul, err)
	}
	if len(found) > 0 {
		return fmt.Errorf("Consul at %s already has a fleet named %q (%s under %s), from a running or abandoned lab; stop that "+
			"lab, or remove its records with: consul kv delete -recurse %s",
			l.Plan.Consul, Fleet, text.Count(len(found), "key"), prefix, prefix)
	}
	return nil
}

// startAll starts devconsul, then the missing daemons concurrently. It returns when it began, or
// the zero time if all were running.
func (l *Lab) startAll(ctx context.Context, client *consul.Client) (time.Time, error) {
	var missing []fleet.Unit
	for i := range l.Plan.nodes() {
		for _, u := range l.daemons(i) {
			p, err := processStatus(ctx, l.units, "", u.Name)
			if err != nil {
				return time.Time{}, err
			}
			if p.State != fleet.UnitActive {
				missing = append(missing, u)
			}
		}
	}
	began := time.Now()
	freshConsul, err := l.startDevconsul(ctx)
	if err != nil {
		return time.Time{}, err
	}
	if err := l.writeRecords(ctx, client); err != nil {
		return time.Time{}, err
	}
	if len(missing) == 0 && !freshConsul {
		return time.Time{}, nil
	}
	l.progress("starting %d redfleet processes on %s", len(missing), text.Count(l.Plan.Nodes, "node"))
	var g errgroup.Group
	for _, u := range missing {
		g.Go(func() error { return l.units.Start(ctx, u) })
	}
	return began, g.Wait()
}

// startDevconsul starts devconsul if needed and waits until it listens.
func (l *Lab) startDevconsul(ctx context.Context) (fresh bool, err error) {
	if l.Plan.Consul != "" {
		return false, nil
	}
	p, err := processStatus(ctx, l.units, "", devconsulUnit)
	if err != nil || p.State == fleet.UnitActive {
		return false, err
	}
	if err := l.units.Start(ctx, l.devconsul()); err != nil {
		return false, err
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "tcp", l.Plan.devconsulAddr())
		if err == nil {
			return true, conn.Close()
		}
		select {
		case <-tick.C:
		case name := <-l.units.Exits():
			return false, l.exitError(ctx, name)
		case <-ctx.Done():
			return false, fmt.Errorf("the Consul substitute is not responding at %s: %w", l.Plan.devconsulAddr(), ctx.Err())
		}
	}
}

// exitError returns an error with the log tail of a daemon that exited. Logs contain no passwords
// (promise secrets-stay-secret).
func (l *Lab) exitError(ctx context.Context, name fleet.InstanceID) error {
	st, err := l.units.Status(ctx, name)
	if err != nil {
		return err
	}
	file := l.logOf(name)
	text := fmt.Sprintf("%s exited (%s); its log is %s", name, orUnknown(st.Exit), file)
	if data, err := os.ReadFile(file); err == nil {
		text += ", which ends with\n" + lastLines(string(data), 5)
	}
	return errors.New(text)
}

func orUnknown(exit string) string {
	return cmp.Or(exit, "exit status unknown")
}
