// Package restore restores a group from a backup or data files, and verifies backups.
//
// The keys of each source shard are copied to the group's masters, so any source fits any topology and no server
// changes its role. Keys that no logged command touches are read straight from the snapshot. A scratch server loads
// the others, or everything if that is not possible. Load errors surface before the group is changed.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/text"
)

// Options configures a restore. The zero value uses the host's defaults.
type Options struct {
	// Engines lists the candidates for scratch servers; nil means all of Host.
	Engines []engine.Engine
	Host    engine.Paths
	// Temp holds the unpacked files of one shard at a time; empty is $TMPDIR or /var/tmp.
	Temp string
	// Progress receives the current step and, if known, the fraction completed.
	Progress func(what string, share float64)
	Effects  effect.Runner
	// DownAfter is the group's down_after or node_timeout, which limits the size of a value.
	DownAfter time.Duration
	// Modules and Config are those of the group. Scratch servers load its modules in addition to those of a backup.
	Modules []string
	Config  fleet.Directives
	// Match, if set, is a pattern of SCAN. Only the keys that match it are restored, and all other data stays as it is.
	// Replace lets them replace existing keys.
	Match   string
	Replace bool
	// DB, if set, limits Match to a database. Prefix is put before the name of each key that it restores.
	DB     *int
	Prefix string
}

func (o Options) selection() keycopy.Selection {
	return keycopy.Selection{Pattern: o.Match, DB: o.DB, Prefix: o.Prefix}
}

func (o Options) report(what string, share float64) {
	if o.Progress != nil {
		o.Progress(what, share)
	}
}

// meter returns a function that reports the rate and the remaining time of a pass over total keys.
func (o Options) meter(what string, total int64) func(keys int64) {
	began := time.Now()
	o.report(what, 0)
	return func(keys int64) { o.report(what+": "+keycopy.Pace(keys, total, time.Since(began)), 0) }
}

// engines returns the candidates, ordered by closeness to an engine such as "redis 7.0.15".
func (o Options) engines(ctx context.Context, like string) ([]engine.Engine, error) {
	all := slices.Clone(o.Engines)
	if all == nil {
		all = o.Host.All(ctx)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: loading the data requires redis-server or valkey-server on this host, in PATH or in %s; install a "+
			"version close to %s", engine.ErrMissing, cmp.Or(o.Host.EnginesDir, engine.DefaultDir), like)
	}
	slices.SortStableFunc(all, func(a, b engine.Engine) int {
		return cmp.Or(cmp.Compare(distance(a, like), distance(b, like)), b.Version.Compare(a.Version))
	})
	return all, nil
}

// Engine distances, closest first. Patch releases share a file format.
const (
	same = iota
	newer
	older
	foreign
)

func distance(e engine.Engine, like string) int {
	name, text, _ := strings.Cut(like, " ")
	version, err := semver.NewVersion(text)
	if err != nil || name != e.Name {
		return foreign
	}
	return [...]int{older, same, newer}[1+cmp.Or(cmp.Compare(e.Version.Major(), version.Major()), cmp.Compare(e.Version.Minor(), version.Minor()))]
}

// Source is a dataset at one point in time.
type Source struct {
	// Name is a human-readable description.
	Name string
	At   time.Time
	// Warnings name newer or larger data that is not used.
	Warnings []string

	parts []part
	// modules and config are those that the group had when it was backed up.
	modules []string
	config  fleet.Directives
}

// part is what one server loads.
type part struct {
	// name and written are set for data files, slots for the shard of a backup.
	name    string
	written time.Time
	slots   fleet.Slots
	put     func(context.Context, *tempserver.Dir) error
	// counted holds the expected key counts, if known.
	counted *backup.Shard
}

// OfBackup returns the source for a result of Repo.Find.
func OfBackup(repo *backup.Repo, found backup.Found) Source {
	m := found.Manifest
	s := Source{Name: fmt.Sprintf("backup %s of %s/%s", m.ID, m.Fleet, m.Group), At: found.At, Warnings: found.Warnings}
	s.modules = m.Spec.Modules
	s.config = m.Spec.Config
	if found.Logged {
		s.Name += " with its log"
	}
	for i, shard := range m.Shards {
		p := part{slots: shard.Slots, put: func(ctx context.Context, d *tempserver.Dir) error {
			var size int64
			for _, piece := range slices.Concat(shard.Base, shard.Tail) {
				size += piece.Plain
			}
			if err := d.Fits(size); err != nil {
				return err
			}
			return repo.Unpack(ctx, found, i, d.Path)
		}}
		if !found.Logged {
			p.counted = &shard
		}
		s.parts = append(s.parts, p)
	}
	return s
}

// shardSkew is how far apart the files of one export are usually written.
const shardSkew = 10 * time.Minute

// OfFiles returns the source for data files, with the writes before the second to, or all if that is zero. Its time is
// that of the oldest shard.
func OfFiles(name string, in *tempserver.Input, to time.Time) Source {
	s := Source{Name: name, Warnings: slices.Clone(in.Warnings)}
	for _, files := range in.Shards {
		p := part{name: files.Name, written: files.Written()}
		if !to.IsZero() && to.Before(p.written) {
			p.written = to
		}
		p.put = func(_ context.Context, d *tempserver.Dir) error { return d.Put(files, to) }
		s.parts = append(s.parts, p)
	}
	byTime := func(a, b part) int { return a.written.Compare(b.written) }
	oldest, newest := slices.MinFunc(s.parts, byTime), slices.MaxFunc(s.parts, byTime)
	s.At = oldest.written
	if newest.written.Sub(oldest.written) > shardSkew {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s was written %s before %s; check that both belong to the same export",
			oldest.name, fleet.Period(newest.written.Sub(oldest.written).Truncate(time.Minute)), newest.name))
	}
	return s
}

// partSuffix returns the suffix that names a part in progress messages.
func (s Source) partSuffix(part int) string {
	if len(s.parts) == 1 {
		return ""
	}
	return fmt.Sprintf(" shard %d of %d", part+1, len(s.parts))
}

// errCount means the key counts differ from the manifest.
var errCount = errors.New(backup.CountMismatch)

// loadedPart is a part in a scratch server and, if its directory was split, in a snapshot.
type loadedPart struct {
	*keycopy.Side
	dir    *tempserver.Dir
	server *tempserver.Server
	count  keycopy.Count
	// miscount is set if count differs from the master's, as when a module writes keys that it does not replicate.
	miscount error
}

// warnings describes a miscount.
func (l *loadedPart) warnings() []string {
	if l.miscount == nil {
		return nil
	}
	return []string{l.miscount.Error() + ". The backup is intact, but its replica differed from the master"}
}

// load loads part i, trying the next engine whenever loading or fits returns keycopy.ErrNewer.
func (s Source) load(ctx context.Context, i int, engines []engine.Engine, o Options, fits func(*loadedPart) error) (_ *loadedPart, err error) {
	l, p := &loadedPart{}, s.parts[i]
	if l.dir, err = tempserver.NewDir(o.Temp); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			l.close()
		}
	}()
	o.report("reading"+s.partSuffix(i), 0)
	if err := p.put(ctx, l.dir); err != nil {
		return nil, err
	}
	var first error
	for _, e := range engines {
		e, missing := e.WithModules(s.withModules(o.Modules)) // the data may not need a missing one
		e, err := e.WithDataSettings(ctx, s.directives(o))
		if err == nil {
			err = l.start(ctx, e, p, func(share float64) { o.report("loading"+s.partSuffix(i)+" in a scratch server", share) })
		}
		if err == nil {
			err = fits(l)
		}
		if err == nil {
			return l, l.server.DropFiles()
		}
		if l.stop(); !errors.Is(err, keycopy.ErrNewer) {
			if strings.Contains(err.Error(), "Bad file format") && l.dir.Head().Complete && p.name != "" {
				err = fmt.Errorf("%w; if it is several RDB files joined together, give each its own --from", err)
			}
			return nil, &loadError{e, adviseOnModules(err, missing)}
		}
		first = cmp.Or(first, err)
	}
	return nil, &formatError{l.dir.Head(), first}
}

// withModules returns the source's modules, followed by the others of the given ones. Those also supply the arguments
// that a manifest omits.
func (s Source) withModules(more []string) []string {
	all := slices.Clone(s.modules)
	for _, entry := range more {
		if i := slices.Index(all, backup.ListedModule(entry)); i >= 0 {
			all[i] = entry
		} else if len(fleet.ModulesNotIn([]string{entry}, all)) > 0 {
			all = append(all, entry)
		}
	}
	return all
}

// directives returns those under which the source's commands ran. If the source does not list all of the group's
// modules, the group supplies the directives that the source does not set.
func (s Source) directives(o Options) fleet.Directives {
	all := fleet.Directives{}
	if len(fleet.ModulesNotIn(o.Modules, s.modules)) > 0 {
		maps.Copy(all, o.Config)
	}
	maps.Copy(all, s.config)
	return all
}

// adviseOnModules adds the likely remedy if a scratch server rejected data. missing is why it lacked a module, or nil.
func adviseOnModules(err, missing error) error {
	switch {
	case missing != nil && errors.Is(err, tempserver.ErrRefused):
		return fmt.Errorf("%w; %w", err, missing)
	case errors.Is(err, tempserver.ErrUnsupported):
		return fmt.Errorf("%w; if the data needs a module, restore it into a group that has that module in `modules`", err)
	}
	return err
}

// loadError records which engine failed.
type loadError struct {
	engine engine.Engine
	error
}

func (e *loadError) Unwrap() error { return e.error }

func (l *loadedPart) start(ctx context.Context, e engine.Engine, p part, progress func(float64)) (err error) {
	if l.server, err = tempserver.Start(ctx, e, l.dir, progress); err != nil {
		return err
	}
	shard := keycopy.Shard{Master: l.server.Address(), Slots: p.slots, Static: true}
	if l.Side, err = keycopy.Open(ctx, shard); err != nil {
		return err
	}
	if l.dir.Snapshot != nil {
		if err := l.Attach(ctx, l.dir.Snapshot); err != nil {
			return err
		}
	}
	l.count, err = l.Count(ctx)
	if e := l.dir.Extract; e != nil {
		l.count.Keys, l.count.Expiring = l.count.Keys+e.Keys, l.count.Expiring+e.Expiring
	}
	if err == nil && p.counted != nil {
		l.miscount = checkCounts(l.count, *p.counted)
	}
	return err
}

// checkCounts compares the loaded key counts with the master's. The scratch server expires no keys, so
// only hashes whose fields have all expired may be missing.
func checkCounts(c keycopy.Count, want backup.Shard) error {
	lasting, expiring := want.Keys-want.Expiring-(c.Keys-c.Expiring), want.Expiring-c.Expiring
	if lasting < 0 || expiring < 0 || lasting+expiring > want.Fading {
		return fmt.Errorf("%w: slots %s have %s, %d with an expiry; expected %d and %d",
			errCount, want.Slots.Brief(), text.Count(int(c.Keys), "key"), c.Expiring, want.Keys, want.Expiring)
	}
	return nil
}

func (l *loadedPart) stop() {
	if l.Side != nil {
		l.Close()
	}
	if l.server != nil {
		l.server.Stop()
	}
	l.Side, l.server = nil, nil
}

func (l *loadedPart) close() {
	l.stop()
	_ = l.dir.Remove() // the next run removes leftovers
}

// formatError is keycopy.ErrNewer for a part of the source, with the header of its snapshot if it has one.
type formatError struct {
	head rdb.Aux
	error
}

func (e *formatError) Unwrap() error { return e.error }

// advise adds a remedy for a group that runs the given engines.
func (e *formatError) advise(group []string) error {
	for _, reader := range group {
		if advice := rdb.FormatAdvice(e.head.Writer(), reader); advice != "" {
			return fmt.Errorf("%s. The group runs %s; %s", e.Error(), reader, advice)
		}
	}
	return fmt.Errorf("%w. Install the group's engine, %s, on this host, or pass its binary with --redis-server or --valkey-server", e, group[0])
}
