package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// Plan is what a restore would do.
type Plan struct {
	// Source describes the data to restore. At is its recovery point. Keys is its key count. Some keys may have expired
	// since.
	Source string    `json:"source"`
	At     time.Time `json:"at"`
	Keys   int64     `json:"keys"`
	// Held counts the keys in the group before the restore.
	Held int64 `json:"held"`
	Lost Loss  `json:"would_lose"`
	// Writes estimates the client writes during the checks.
	Writes int64 `json:"writes"`
	// Unfinished describes an interrupted restore into the group. Partial describes a restore that was incomplete when
	// the source was written.
	Unfinished string `json:"unfinished,omitempty"`
	Partial    string `json:"partial,omitempty"`
	// Files lists the data files, one entry for each shard. A backup has none.
	Files []File `json:"files,omitempty"`
	// Warnings describes newer or larger data that is not used.
	Warnings []string `json:"warnings,omitempty"`
	// Match is set with --match. Values are not compared then, so every key that would be replaced counts as changed.
	Match *Match `json:"match,omitempty"`
}

func (p *Plan) warnOfIndexes(indexes []string) {
	indexes = slices.Compact(slices.Sorted(slices.Values(indexes)))
	text := "search indexes are not restored; create these again afterwards: " + strings.Join(indexes, ", ")
	if len(indexes) > 0 && !slices.Contains(p.Warnings, text) {
		p.Warnings = append(slices.Clone(p.Warnings), text)
	}
}

// File is the RDB file or the AOF of one shard.
type File struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
	Keys int64     `json:"keys"`
}

// Loss is the data that a restore would remove.
type Loss struct {
	// Absent counts keys missing from the source. Changed counts keys with another value or expiry. Examples lists some
	// keys of both kinds.
	Absent   int64         `json:"absent"`
	Changed  int64         `json:"changed"`
	Examples []keycopy.Key `json:"examples,omitempty"`
	// Functions are libraries that the source lacks, or has with other code.
	Functions []string `json:"functions,omitempty"`
}

// Any reports whether data would be lost, in which case the operator must name the group.
func (l Loss) Any() bool { return l.Absent+l.Changed > 0 || len(l.Functions) > 0 }

const maxExamples = 5

// Restore is a restore whose source is loaded and validated.
type Restore struct {
	Plan

	source  Source
	servers shards.Servers
	o       Options
	id      string
	engines []engine.Engine
	target  *keycopy.Side
	// parts holds the parts that fit in memory together; the others are nil.
	parts  []*loadedPart
	owners *owners
	// bytes estimates the memory that the data needs in the group.
	bytes int64
	// split is set once a part has left keys in its snapshot. whole prevents that.
	split, whole bool
}

// Prepare checks that the source is intact, loads and fits the group, and determines what the group
// would lose. It changes nothing. The result is valid until ctx is done or Close is called.
func Prepare(ctx context.Context, source Source, servers shards.Servers, o Options) (_ *Restore, err error) {
	r := &Restore{Plan: Plan{Source: source.Name, At: source.At}, source: source, servers: servers, o: o, id: rand.Text(), parts: make([]*loadedPart, len(source.parts))}
	r.owners = newOwners(source.parts)
	if err = r.retryOnFailover(ctx, r.check); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Close stops the scratch servers and removes their files.
func (r *Restore) Close() {
	r.release()
	r.leave()
}

func (r *Restore) release() (any bool) {
	for i, l := range r.parts {
		if l != nil {
			l.close()
			r.parts[i], any = nil, true
		}
	}
	return any
}

func (r *Restore) leave() {
	if r.target != nil {
		r.target.Close()
		r.target = nil
	}
}

const (
	// Retries after a failover continue until both patience and attempts run out.
	retryTimeout  = 2 * time.Minute
	minAttempts   = 3
	retryInterval = 500 * time.Millisecond
)

func isFailover(err error) bool {
	return errors.Is(err, keycopy.ErrChanged) || errors.Is(err, shards.ErrUnsettled)
}

// retryOnFailover runs do, and restarts it if a master changes.
func (r *Restore) retryOnFailover(ctx context.Context, do func(context.Context) error) error {
	var since time.Time
	for attempt := 1; ; attempt++ {
		err := r.open(ctx)
		if err == nil {
			err = do(ctx)
		}
		if !isFailover(err) {
			return err
		}
		if since = cmp.Or(since, time.Now()); attempt >= minAttempts && time.Since(since) > retryTimeout {
			return err
		}
		r.leave()
		for i, l := range r.parts { // the failed server may have been a scratch server
			if l == nil {
				continue
			}
			if _, gone := l.Count(ctx); gone != nil {
				l.close()
				r.parts[i] = nil
			}
		}
		r.o.report(fmt.Sprintf("waiting for the group's masters, then starting again (%v)", err), 0)
		if ctxtime.Sleep(ctx, retryInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

func (r *Restore) open(ctx context.Context) (err error) {
	if r.target == nil {
		found, err := r.servers.Find(ctx)
		if err != nil {
			return err
		}
		for _, sh := range found {
			if len(sh.Moving) > 0 {
				return fmt.Errorf("slots %s are migrating; wait for the migration to complete (redfleet operations), or run: redfleet cluster repair", sh.Moving.Brief())
			}
		}
		if r.target, err = keycopy.OpenGroup(ctx, r.servers); err != nil {
			return err
		}
		r.target.SetDownAfter(r.o.DownAfter)
		r.target.SetChosenLimit(r.servers.ChosenLimit)
		if err := r.target.Claim(ctx, r.id); err != nil {
			return err
		}
	}
	if r.engines == nil {
		if r.engines, err = r.o.engines(ctx, r.target.Engines()[0]); err != nil {
			return err
		}
	}
	return r.target.AwaitReplicas(ctx) // detect an offline replica before copying
}

// part returns part i, loading it if needed. If space runs out, other parts are released and
// reloaded later.
func (r *Restore) part(ctx context.Context, i int) (_ *loadedPart, err error) {
	for r.parts[i] == nil {
		r.parts[i], err = r.load(ctx, i)
		if err == nil || errors.Is(err, tempserver.ErrNoSpace) && r.release() {
			continue
		}
		if format := (*formatError)(nil); errors.As(err, &format) {
			err = format.advise(r.target.Engines())
		}
		if r.owners != nil {
			err = fmt.Errorf("%s: %w", r.source.parts[i].name, err)
		}
		return nil, err
	}
	return r.parts[i], nil
}

// minResaved is the number of keys from which a new snapshot is worth the start of another server.
const minResaved = 20_000

// load leaves as many keys of part i as it can in a snapshot. If its files do not allow that, a scratch server loads
// them and saves a snapshot that does: reading that is several times faster than asking the server for each key.
func (r *Restore) load(ctx context.Context, i int) (*loadedPart, error) {
	fits := func(l *loadedPart) error {
		l.Limit(r.o.selection())
		if err := keycopy.Check(ctx, l.Side, r.target); !errors.Is(err, keycopy.ErrTooLarge) {
			return err
		}
		return nil // CheckCapacity reports it for all parts together
	}
	source, unsplit := r.source, error(nil)
	source.parts = slices.Clone(source.parts)
	source.parts[i].put = func(ctx context.Context, dir *tempserver.Dir) error {
		if err := r.source.parts[i].put(ctx, dir); err != nil || r.whole {
			return err
		}
		unsplit = dir.Split(ctx)
		r.split = r.split || unsplit == nil
		return context.Cause(ctx)
	}
	var resaved *loadedPart
	l, err := source.load(ctx, i, r.engines, r.o, func(l *loadedPart) error {
		if unsplit != nil && !errors.Is(unsplit, rdb.ErrType) && l.count.Keys >= minResaved {
			again := source
			again.parts = slices.Clone(source.parts)
			again.parts[i].put = l.server.SplitInto
			// After an error, the first server still has all the keys.
			if resaved, _ = again.load(ctx, i, []engine.Engine{l.server.Engine}, r.o, fits); resaved != nil {
				return nil
			}
		}
		return fits(l) // this can take a scan of all keys
	})
	if resaved == nil {
		return l, err
	}
	if err == nil {
		l.close()
	}
	r.split = true
	return resaved, nil
}

// check sets the plan. The checks of keys that stay in a snapshot err on the side of caution, so it refuses a restore
// only after an engine has loaded all the data.
func (r *Restore) check(ctx context.Context) error {
	r.release() // after a failover, the new target has not measured the parts
	doubt := r.checkParts(ctx)
	if doubt == nil || !r.split || r.whole || isFailover(doubt) || ctx.Err() != nil {
		return doubt
	}
	r.release()
	r.whole = true
	err := r.checkParts(ctx)
	if errors.Is(err, tempserver.ErrNoSpace) {
		return fmt.Errorf("%w; and to check that by loading all the data: %w", doubt, err)
	}
	return err
}

func (r *Restore) checkParts(ctx context.Context) (err error) {
	if r.o.Match != "" {
		return r.checkMatching(ctx)
	}
	p := Plan{Source: r.Source, At: r.At, Warnings: r.source.Warnings}
	r.o.report("counting the group's keys", 0)
	if p.Held, err = r.target.UserKeys(ctx); err != nil {
		return err
	}
	if p.Unfinished, err = r.target.Marked(ctx); err != nil {
		return err
	}
	functions, err := r.target.Functions(ctx)
	if err != nil {
		return err
	}
	needs := make([]int64, len(r.target.Capacities()))
	var lost keycopy.Diff
	for i := range r.parts {
		l, err := r.part(ctx, i)
		if err != nil {
			return err
		}
		checked := r.o.meter("checking"+cmp.Or(r.source.partSuffix(i), " the data")+" against the group", l.count.Keys)
		streamed, err := keycopy.CheckSnapshot(ctx, l.Side, r.target, checked)
		if err != nil {
			return err
		}
		if err := r.describePart(ctx, i, &p); err != nil {
			return err
		}
		p.warnOfIndexes(slices.Concat(l.SearchIndexes(ctx), r.target.SearchIndexes(ctx))) // FLUSHALL drops the group's
		shares, err := keycopy.Shares(ctx, l.Side, r.target)
		if err != nil {
			return err
		}
		for n, share := range shares {
			needs[n] += streamed[n] + int64(share*float64(l.server.Memory))
		}
		own, err := l.Functions(ctx)
		if err != nil {
			return err
		}
		if err := r.owners.add(ctx, i, l.Side, own); err != nil {
			return err
		}
		maps.DeleteFunc(functions, func(name, code string) bool { return own[name] == code })
		if p.Held == 0 {
			continue
		}
		r.o.report("finding the keys that the group would lose"+r.source.partSuffix(i), 0)
		d, err := r.owners.subset(i).Within(ctx, r.target, l.Side)
		if err != nil {
			return err
		}
		lost.Add(d)
	}
	p.Lost = Loss{Absent: lost.Missing, Changed: lost.Other, Functions: slices.Sorted(maps.Keys(functions))}
	for _, difference := range lost.Keys {
		if difference.How != keycopy.Extra && len(p.Lost.Examples) < maxExamples {
			p.Lost.Examples = append(p.Lost.Examples, difference.Key)
		}
	}
	if p.Writes, err = r.target.Changes(ctx); err != nil {
		return err
	}
	r.Plan, r.bytes = p, 0
	for _, need := range needs {
		r.bytes += need
	}
	return cmp.Or(r.checkUnchanged(), r.target.CheckCapacity(ctx, needs), r.checkDisk())
}

// describePart adds the keys, file and warnings of part i, which must be loaded, to a plan.
func (r *Restore) describePart(ctx context.Context, i int, p *Plan) error {
	l := r.parts[i]
	partial, err := l.Marked(ctx)
	if err != nil {
		return err
	}
	keys, err := l.UserKeys(ctx)
	if err != nil {
		return err
	}
	p.Keys, p.Partial = p.Keys+keys, cmp.Or(p.Partial, partial)
	if part := r.source.parts[i]; part.name != "" {
		p.Files = append(p.Files, File{part.name, part.written, keys})
	}
	p.Warnings = slices.Concat(p.Warnings, l.warnings())
	return nil
}

// checkUnchanged fails if a snapshot that is still to be read is no longer the one that was checked.
func (r *Restore) checkUnchanged() (err error) {
	for _, l := range r.parts {
		if l != nil {
			err = cmp.Or(err, l.dir.CheckUnchanged())
		}
	}
	return err
}

// checkDisk fails if snapshots occupy disk space that the group may need, since this host can be one of its nodes. An
// AOF takes up to twice the size of the data while it is rewritten.
func (r *Restore) checkDisk() error {
	i := slices.IndexFunc(r.parts, func(l *loadedPart) bool { return l != nil && l.dir.HoldsSnapshot })
	if i < 0 {
		return nil
	}
	return r.parts[i].dir.Fits(2 * r.bytes)
}
