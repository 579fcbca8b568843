package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/text"
)

// attempt is one import attempt. It is valid until a master changes on either side.
type attempt struct {
	*importer
	sources  []*source
	targets  []shards.Shard
	from, to *keycopy.Side
	inbox    *inbox
	// databases holds the source databases seen to contain keys.
	databases map[int]bool
	// streams holds the keys that are copied again at the cut-over.
	streams map[keycopy.Key]bool
	// copied is set after the initial copy.
	copied bool
}

// open connects to both sides and runs the initial checks. It changes no data.
func (i *importer) open(ctx context.Context) (_ *attempt, err error) {
	a := &attempt{importer: i, databases: map[int]bool{}, streams: map[keycopy.Key]bool{}}
	defer func() {
		if err != nil {
			a.close()
		}
	}()
	found, err := i.find(ctx)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	if a.targets, err = i.To.Find(ctx); err != nil {
		return nil, fmt.Errorf("target group: %w", err)
	}
	for _, sh := range slices.Concat(found, a.targets) {
		if len(sh.Moving) > 0 {
			return nil, fmt.Errorf("%w: slots %s of %s are migrating; import when the migration completes", errRestart, sh.Moving.Brief(), sh.Master)
		}
	}
	for _, sh := range found {
		s, err := openSource(ctx, i.known, sh, i.CutOver)
		if err != nil {
			return nil, err
		}
		a.sources = append(a.sources, s)
	}
	if a.from, err = keycopy.OpenShards(ctx, found, keycopy.Server{User: i.From.User, Password: i.From.Password, Dialer: i.From.network().Dialer}); err != nil {
		return nil, err
	}
	user, password := i.To.Network.NamedLogin(i.To.Password)
	if a.to, err = keycopy.OpenShards(ctx, a.targets, keycopy.Server{User: user, Password: password, Dialer: i.To.Network.Dialer}); err != nil {
		return nil, err
	}
	a.to.SetDownAfter(i.DownAfter)
	if err := a.check(ctx); err != nil {
		return nil, err
	}
	a.inbox, err = openInbox(ctx, i.To, a.targets[0].Master)
	return a, err
}

// find returns the source's shards, even if a failover has left From unreachable or a replica.
func (i *importer) find(ctx context.Context) ([]shards.Shard, error) {
	servers, err := i.From.servers(ctx)
	if err == nil {
		i.known = servers
	} else if !i.begun {
		if servers.Addrs == nil { // a sentinel has refused
			return nil, err
		}
		return nil, accessChecker{servers, servers.Addrs[0]}.explain(ctx, i.CutOver, err)
	}
	found, err := i.known.Find(ctx)
	if byAddress := i.known; err != nil && byAddress.Hostnames { // the names may resolve only on the clients' hosts
		byAddress.Hostnames = false
		if there, failed := byAddress.Find(ctx); failed == nil {
			i.known, found, err = byAddress, there, nil
		}
	}
	if err != nil && !i.begun {
		return nil, accessChecker{servers, servers.Addrs[0]}.explain(ctx, i.CutOver, err)
	}
	if err == nil && i.known.Cluster {
		i.known.Addrs = nil
		for _, sh := range found {
			i.known.Addrs = append(append(i.known.Addrs, sh.Master), sh.Replicas...)
		}
	}
	return found, err
}

func (a *attempt) check(ctx context.Context) error {
	if err := a.to.Claim(ctx, a.id); err != nil {
		return err
	}
	for _, sh := range a.targets {
		info, err := infoOf(ctx, a.To.Network.Source(sh.Master, a.To.Password))
		if err != nil {
			return err
		}
		if slices.ContainsFunc(a.sources, func(s *source) bool { return s.history == info["master_replid"] }) {
			return fmt.Errorf("the source %s is the target group itself", a.From)
		}
	}
	for _, s := range a.sources {
		err := s.checkNotFenced(ctx)
		if err == nil && a.CutOver != nil && !a.CutOver.WritersStopped {
			_, err = s.checkFence(ctx)
		}
		if err != nil {
			return err
		}
	}
	if mark, _ := a.from.Marked(ctx); mark != "" { // the user need not be allowed to GET
		return fmt.Errorf("the source has only partial data from %s; finish that first, or delete its key redfleet:copy:unfinished", mark)
	}
	return nil
}

func (a *attempt) close() {
	if a.inbox != nil {
		a.inbox.close()
	}
	for _, s := range a.sources {
		s.close()
	}
	for _, side := range []*keycopy.Side{a.from, a.to} {
		if side != nil {
			side.Close()
		}
	}
}

func (a *attempt) run(ctx context.Context) error {
	stop := a.keepConnected(ctx)
	err := a.begin(ctx)
	if err == nil {
		a.Step("removing the group's keys")
		err = a.effects.Do(ctx, LabelClear, func(ctx context.Context) error { return a.to.Clear(ctx, a.mark) })
	}
	resumeRewrites := func() {}
	if err == nil {
		size, _ := a.from.DataBytes(ctx) // the copy reports any error
		resumeRewrites = a.to.DeferRewrites(ctx, size)
		defer resumeRewrites()
	}
	if err == nil {
		err = a.effects.Do(ctx, LabelCopy, a.copyAll)
	}
	if stop(); err != nil {
		return err
	}
	a.copied = true
	if a.CutOver == nil {
		resumeRewrites()
		return a.follow(ctx)
	}
	return a.retryRefused(ctx, func() error { return a.cutOver(ctx, *a.CutOver) })
}

// maxCutOverAttempts is the number of cut-over attempts of an unattended import.
const maxCutOverAttempts = 5

func (a *attempt) retryRefused(ctx context.Context, do func() error) error {
	for try := 1; ; try++ {
		err := do()
		if !errors.Is(err, errRefused) || try == maxCutOverAttempts {
			return err
		}
		a.Progress(err.Error())
		if ctxtime.Sleep(ctx, retryInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

// begin runs the checks that take time. If it succeeds, the group may be emptied.
func (a *attempt) begin(ctx context.Context) error {
	a.Step("checking the source and the group")
	if err := a.mayClear(ctx); err != nil {
		return err
	}
	a.to.SetChosenLimit(a.To.ChosenLimit)
	all, _ := a.from.Count(ctx) // the check reports any error
	began := time.Now()
	streams, err := keycopy.CheckLive(ctx, a.from, a.to, func(keys int64) {
		a.Step("checked " + keycopy.Pace(keys, all.Keys, time.Since(began)))
	})
	if err == nil {
		err = a.to.RaiseLimit(ctx)
	}
	if err != nil {
		return err
	}
	// Tracking reports the keys that become streams later. Without it, nothing is copied a second time.
	if slices.ContainsFunc(a.sources, func(s *source) bool { return s.tracker != nil }) {
		for _, key := range streams {
			a.streams[key] = true
		}
	}
	if !a.begun && a.CutOver != nil && a.CutOver.WritersStopped {
		idle := func() error { return a.withoutWrites(ctx, func() error { return nil }) }
		if err := a.retryRefused(ctx, idle); err != nil {
			return err
		}
	}
	if err := a.mayClear(ctx); err != nil || a.begun { // the group can have been written to during the checks
		return err
	}
	if a.CutOver == nil {
		a.warnEarly(ctx)
	}
	err = a.Begun(ctx)
	a.begun = err == nil
	return err
}

// mayClear returns an error unless the group may be emptied. Another import may have completed
// while this one was suspended.
func (a *attempt) mayClear(ctx context.Context) error {
	mark, err := a.to.Marked(ctx)
	if err != nil || mark == a.mark {
		return err
	}
	held, err := a.to.UserKeys(ctx)
	switch {
	case err != nil:
		return err
	case held > 0 && a.begun:
		return errors.New("the group now has keys that are not from this import, so it was left unchanged")
	case held > 0 && !a.Overwrite:
		return fmt.Errorf("%w (keys: %d)", ErrNotEmpty, held)
	}
	return nil
}

// warnEarly reports what the operator should know before asking for the cut-over.
func (a *attempt) warnEarly(ctx context.Context) {
	for _, warning := range a.leftBehind(ctx) {
		a.Progress("warning: " + warning)
	}
	if _, err := a.sources[0].checkFence(ctx); errors.Is(err, errRefused) {
		a.Progress("warning: " + err.Error())
	}
}

func (a *attempt) leftBehind(ctx context.Context) (warnings []string) {
	for _, s := range a.sources {
		warnings = append(warnings, s.leftBehind(ctx)...)
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

func (a *attempt) copyAll(ctx context.Context) error {
	all, err := a.count(ctx)
	if err != nil {
		return err
	}
	a.Progress(fmt.Sprintf("copying %s from %s", text.Count(int(all.Keys), "key"), a.From))
	began := time.Now()
	copyKeys := keycopy.CopyMissing
	if a.Overwrite {
		copyKeys = keycopy.Copy
	}
	done, err := copyKeys(ctx, a.from, a.to, func(done keycopy.Done) {
		a.Step("copied " + keycopy.Pace(done.Keys, all.Keys, time.Since(began)))
	})
	if err != nil || len(done.Kept) == 0 {
		return err
	}
	// SCAN can return a key twice, so only another value shows that a client wrote it.
	diff, err := keycopy.Subset(func(k keycopy.Key) bool { return slices.Contains(done.Kept, k) }).Within(ctx, a.from, a.to)
	if err == nil && diff.Other > 0 {
		return fmt.Errorf("%w, such as %s, which was kept; keep clients off the group until the cutover", errCounts, diff.Keys[0].Key)
	}
	return err
}

// keepConnected keeps the connections from hitting the source's idle timeout until stop is called.
func (a *attempt) keepConnected(ctx context.Context) (stop func()) {
	waiting, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for ctxtime.Sleep(waiting, retryInterval/2) == nil {
			for _, s := range a.sources {
				_, _ = s.sync(ctx), s.server.Ping(ctx) // the first round reports any error
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

// count counts the source's keys and records its databases.
func (a *attempt) count(ctx context.Context) (keycopy.Count, error) {
	c, err := a.from.Count(ctx)
	for db := range c.Databases {
		a.databases[db] = true
	}
	return c, err
}
