package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
	"github.com/redfleet/redfleet/templates"
)

const redisConf = "redis.conf"

func (a *Applier) startRedis(ctx context.Context, s converge.Step, t Target) error {
	if !a.UnitsFence && !s.Prepared {
		if err := a.Prepare(ctx, s, t); err != nil {
			return err
		}
	}
	return a.start(ctx, s, t)
}

// Prepare writes redis.conf with the role from a StartRedis step. It then records the start in
// advance, so that a crash leads to the fence and never to a second first start.
func (a *Applier) Prepare(ctx context.Context, s converge.Step, t Target) error {
	if s.Follow != site.Nowhere() && !t.owner(s.Site).Allows(roles.Fence) {
		return fmt.Errorf("start %s with a role: %w", t.Goal.ID, roles.ErrRefused)
	}
	node, err := a.node(t)
	if err != nil {
		return err
	}
	prepareFiles := a.prepareDowngrade
	if s.Discard {
		prepareFiles = a.putDataAside
	}
	if s, err = prepareFiles(ctx, s, t); err != nil {
		return err
	}
	if s, err = a.prepareRequestedResync(ctx, s, t); err != nil {
		return err
	}
	withModules, err := a.prepareModules(ctx, &s, &t)
	if err != nil {
		return err
	}
	var follow *fleet.Addr
	if s.Follow != (fleet.Addr{}) && s.Nodes == nil { // in a cluster nodes.conf has the role
		follow = &s.Follow
	}
	if s.Priority < templates.DefaultReplicaPriority { // record this first, so that the priority is restored
		if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.RaisePriority = true }); err != nil {
			return err
		}
	}
	if a.Owner != nil {
		if err := a.Effects.Do(ctx, LabelFolder, func(context.Context) error { return a.chownData(node.Dir) }); err != nil {
			return err
		}
	}
	if err := a.requireCertificate(ctx, t); err != nil {
		return err
	}
	appendonly, err := a.loadNewest(ctx, s, t)
	if err != nil {
		return err
	}
	if err := a.holdFiles(ctx, node.Dir, s.Hold); err != nil {
		return err
	}
	if err := a.prepareResync(ctx, s, t, appendonly); err != nil {
		return err
	}
	withFreeze, err := a.prepareFreeze(s, t, appendonly == "no")
	if err != nil {
		return err
	}
	data := templates.NewRedisData(t.Goal, node, follow)
	data.ReplicaPriority = s.Priority
	if s.Nodes != nil {
		if err := a.writeNodes(ctx, t.Goal, s.Nodes, data.Since("7.2")); err != nil {
			return err
		}
	}
	rendered, err := a.Templates.Redis(data)
	if err != nil {
		return err
	}
	conf := filepath.Join(node.Dir, redisConf)
	owned, err := a.overwritable(t, conf)
	if err != nil {
		return err
	}
	if t, err = a.forLoading(t); err != nil {
		return err
	}
	withRefusal, err := a.prepareRefusal(ctx, s, &t.Goal, rendered)
	if err != nil {
		return err
	}
	_, errConf := os.Stat(conf)
	err = a.writeConf(ctx, LabelRedis, conf, rendered, owned, func(f *redisconf.File) {
		// This is the only place that writes a role. It comes from the seed, or from the sentinels
		// through the fence (promise sentinel-owns-master).
		f.Remove("replicaof")
		if follow != nil {
			f.Set("replicaof", follow.Host, strconv.Itoa(follow.Port))
		}
		if s.Priority < templates.DefaultReplicaPriority {
			f.Set(replicaPriority, strconv.Itoa(s.Priority))
		}
		storeAnswer(f, s.Answer, data.Since(longLinesSince))
		removeNote(f)
		a.overrideFile(t.Goal, f)
		f.Set("appendonly", cmp.Or(appendonly, specAppendOnly(t.Goal.Config)))
		a.makePortable(t.Goal, f)
		t.withPasswords(f)
		templates.SetTLS(f, &t.Goal, a.tlsSettings(t))
		a.setBusProtection(ctx, t.Goal, f)
		a.setZone(ctx, t.Goal, f)
		a.siteConf(&t.Goal, s.Site.Memory, f)
		withFreeze(f)
		a.keepClosed(t.Goal, f)
		withModules(f)
		withRefusal(f)
	})
	if err != nil {
		return err
	}
	return a.recordStart(ctx, s, t, follow == nil, appendonly == "no", errors.Is(errConf, fs.ErrNotExist))
}

// recordStart saves a prepared start in the instance's state, unless its plan is outdated. newConf is set if redis.conf
// was just created.
func (a *Applier) recordStart(ctx context.Context, s converge.Step, t Target, asMaster, aofOff, newConf bool) error {
	var outdated error
	err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		switch {
		case asMaster && m.GaveUp != s.GaveUp:
			outdated = ErrOutdated
		case Filled(a.DataDir, s):
			outdated = ErrFilled
		}
		if outdated != nil {
			return
		}
		m.Started, m.Retired, m.Restarted = true, false, converge.NextStart(&t.Goal, *m)
		m.LoadedAOF, m.LoadedRDB = s.AOFFirst, aofOff && t.Goal.Config.Persistent()
		m.Lineages = m.Lineages.With(s.Lineage)
		m.Final, m.Resumed = converge.FinalState{}, s.Resume
		m.Starts, m.Replays = m.Starts+1, 0
		if s.Follow == (fleet.Addr{}) || m.StoppedUnder == a.Node {
			m.StoppedUnder = ""
		}
		if t.Goal.Site != nil {
			m.Site = m.Site.With(s.Site.Memory.Site)
			m.Site.Yielded = false
		}
		// An existing file keeps removed directives until the server is running.
		if t.Goal.Settings > m.Settings && newConf {
			m.Settings, m.SettingsError = t.Goal.Settings, ""
		}
		m.Tries = m.Tries.Another(s.Asked)
		m.GaveUp, m.Retried, m.Beside = converge.GaveUp{}, s.Quick, s.Beside
	})
	if err == nil && outdated != nil {
		err = fmt.Errorf("start %s: %w", t.Goal.ID, outdated)
	}
	return err
}

// ErrOutdated aborts a start as master if the agent gave up the role after the start was planned
// (hazard S20).
var ErrOutdated = errors.New("its agent gave up the master role in the meantime; the start will be reevaluated")

// ErrStale aborts a prepared start as master whose decision is too old (converge.Step.Stale).
var ErrStale = errors.New("the node or its disk stalled after the decision to start as the master; the start will be reevaluated")

// ErrFilled aborts a first start if data appeared in a directory that was empty at planning. A sync
// would erase it (promise data-wins).
var ErrFilled = errors.New("data appeared in its directory after the start was planned; the start will be reevaluated")

// Filled reports whether s assumes an empty directory that now has data.
func Filled(dataDir string, s converge.Step) bool {
	if !s.Empty {
		return false
	}
	held, err := rdb.Dataset(Dir(dataDir, s.Instance))
	return held.Present || err != nil
}

func (a *Applier) startSentinel(ctx context.Context, s converge.Step, t Target) error {
	node, err := a.node(t)
	if err != nil {
		return err
	}
	if err := a.requireCertificate(ctx, t); err != nil {
		return err
	}
	data := templates.NewSentinelData(t.Goal, node, a.Node, s.Follow)
	if s.Fenced {
		data.Master = t.Goal.Servers[0].Addr // placeholder: Merge keeps what Sentinel wrote
	}
	// Other peers are introduced once they listen (see converge), because Sentinel retries a
	// refused connection only after a second.
	data.KnownSentinels = initialPeers(&t.Goal)
	data.KnownReplicas = slices.DeleteFunc(data.KnownReplicas, func(addr fleet.Addr) bool {
		return slices.Contains(s.Site.Unlisted, addr)
	})
	rendered, err := a.Templates.Sentinel(data)
	if err != nil {
		return err
	}
	conf := filepath.Join(node.Dir, "sentinel.conf")
	if s.Fenced {
		if err := checkMonitors(conf, t.Goal.Monitor.MasterName); err != nil {
			return fmt.Errorf("the sentinel ran here before, but its file is missing or empty (%w); it is not started without its "+
				"state: remove the directory %s to recreate it", err, node.Dir)
		}
	}
	err = a.writeConf(ctx, LabelSentinel, conf, rendered, templates.MergeOwned(fleet.KindSentinel, nil), func(f *redisconf.File) {
		a.makePortable(t.Goal, f)
		t.withPasswords(f)
		templates.SetTLS(f, &t.Goal, a.tlsSettings(t))
		t.startPassive(f)
		if !s.Fenced {
			promotedConf(&t.Goal, s.Site.Memory, f)
		}
	})
	if err != nil {
		return err
	}
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Restarted, m.Site.Detached = converge.NextStart(&t.Goal, *m), false
		m.Passive = m.Passive || t.passive()
		m.Started, m.Retired, m.Tries = true, false, m.Tries.Another(s.Asked)
	}); err != nil {
		return err
	}
	return a.start(ctx, s, t)
}

// checkMonitors returns an error unless conf monitors master. Without that line, a render would choose
// the master in Sentinel's place (promise sentinel-state-kept).
func checkMonitors(conf, master string) error {
	b, err := safefile.Read(conf)
	if err != nil {
		return err
	}
	f, err := redisconf.Parse(b)
	if err != nil {
		return err
	}
	for _, args := range f.Get("sentinel monitor") {
		if len(args) > 0 && args[0] == master {
			return nil
		}
	}
	return fmt.Errorf("%s has no line \"sentinel monitor %s\"", conf, master)
}

// node returns the node-specific template data.
func (a *Applier) node(t Target) (templates.Node, error) {
	eng, ok := a.Engine(t.Goal)
	if !ok {
		return templates.Node{}, fmt.Errorf("the goal requires %s, which is not installed here", t.Goal.EngineSpec())
	}
	n := templates.Node{Bind: a.bind(t), Dir: Dir(a.DataDir, t.Goal.ID), Password: t.Password.Reveal(), Version: eng.Version}
	if a.UnitsFence { // the unit's RuntimeDirectory; the longest group name gives 100 of the 107 bytes allowed
		n.Socket = fmt.Sprintf("/run/redfleet-redis/%s/redis.sock", strings.TrimPrefix(string(t.Goal.ID), "redis-"))
	}
	return n, nil
}

// writeConf merges rendered into the existing file, applies edit, and writes the result if it
// differs. It never overwrites an unreadable file.
func (a *Applier) writeConf(ctx context.Context, label effect.Label, path string, rendered []byte,
	owned func(string) bool, edit func(*redisconf.File)) error {
	fresh, err := redisconf.Parse(rendered)
	if err != nil {
		return err
	}
	onDisk, err := ReadConf(path)
	if err != nil {
		return err
	}
	var old []byte
	if onDisk != nil {
		old = onDisk.Bytes()
	}
	merged, _ := redisconf.Merge(onDisk, fresh, owned)
	edit(merged)
	next := merged.Bytes()
	if string(next) == string(old) {
		return nil
	}
	return a.Effects.Do(ctx, label, func(context.Context) error { return safefile.Write(path, next, 0o600) })
}

// removeLines removes the matching lines of a directive, and moves its other lines to the end of f.
func removeLines(f *redisconf.File, directive string, match func(args []string) bool) {
	kept := slices.DeleteFunc(f.Get(directive), match)
	f.Remove(directive)
	for _, args := range kept {
		f.Add(directive, args...)
	}
}

// ReadConf parses an engine's configuration file. It returns nil, nil if the file does not exist.
func ReadConf(path string) (*redisconf.File, error) {
	b, err := safefile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	f, err := redisconf.Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged and was left unchanged (%w); move it away to have it regenerated", path, err)
	}
	return f, nil
}

// startTimeout limits the wait for a previous process's background save, which blocks other
// instances. The step is retried.
const startTimeout = time.Second

func (a *Applier) unit(g fleet.InstanceGoal) fleet.Unit {
	dir := Dir(a.DataDir, g.ID)
	eng, _ := a.Engine(g)
	argv := eng.ServerArgv(filepath.Join(dir, redisConf))
	if g.Kind == fleet.KindSentinel {
		argv = eng.SentinelArgv(filepath.Join(dir, "sentinel.conf"))
	}
	return fleet.Unit{Name: g.ID, Dir: dir, Log: a.LogFile(g), Notify: true, Argv: argv}
}

func (a *Applier) start(ctx context.Context, s converge.Step, t Target) error {
	unit := a.unit(t.Goal)
	err := a.Effects.Do(ctx, LabelStart, func(ctx context.Context) error {
		switch { // under systemd, the boot fence checks this
		case !a.UnitsFence && s.Stale(time.Now()):
			return ErrStale
		case !a.UnitsFence && Filled(a.DataDir, s):
			return ErrFilled
		}
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		return a.Starter.Start(ctx, unit)
	})
	if errors.Is(err, ErrFilled) { // the instance still never ran
		err = errors.Join(err, a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Started = false }))
	}
	return err
}

// stopForRestart stops an instance for a restart. The next pass starts it like any stopped instance, so an
// interruption is harmless.
func (a *Applier) stopForRestart(ctx context.Context, why effect.Label, t Target) error {
	return a.Effects.Do(ctx, why, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		return a.Starter.Stop(ctx, t.Goal.ID)
	})
}

// LogFile returns an instance's log path, or "" for the journal.
func (a *Applier) LogFile(g fleet.InstanceGoal) string {
	switch {
	case a.Journal:
		return ""
	case a.LogDir != "":
		return filepath.Join(a.LogDir, string(g.ID)+".log")
	default:
		return filepath.Join(Dir(a.DataDir, g.ID), string(g.Kind)+".log")
	}
}
