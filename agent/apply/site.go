package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels for groups with two sites. They are not in Labels.
const (
	LabelSiteMark    effect.Label = "agent: have a server tell its site's epoch"
	LabelSitePark    effect.Label = "agent: have a server follow nobody"
	LabelSiteHide    effect.Label = "agent: keep a standby's server from sentinels"
	LabelSiteSave    effect.Label = "agent: save what a sync will replace"
	LabelSiteKeep    effect.Label = "agent: keep that snapshot"
	LabelSiteAdmit   effect.Label = "agent: have an upstream admit a standby's server"
	LabelSiteFollow  effect.Label = "agent: have a standby's server follow"
	LabelSiteShow    effect.Label = "agent: make a server of a promoted site known again"
	LabelSiteAttach  effect.Label = "agent: give a server of a promoted site its role"
	LabelSiteFence   effect.Label = "agent: fence a server of the other site"
	LabelSiteDismiss effect.Label = "agent: stop a sentinel of a dormant site"
	LabelSiteFile    effect.Label = "agent: put that sentinel's file aside"
)

// SiteLabels returns the effect labels for groups with two sites.
func SiteLabels() []effect.Label {
	return []effect.Label{LabelSiteMark, LabelSitePark, LabelSiteHide, LabelSiteSave, LabelSiteKeep, LabelSiteAdmit, LabelSiteFollow,
		LabelSiteShow, LabelSiteAttach, LabelSiteFence, LabelSiteDismiss, LabelSiteFile}
}

// ErrLater defers a step without failing it: a snapshot is in progress, or another server has
// changed since planning.
var ErrLater = errors.New("deferred until the next poll")

const (
	// yieldPause covers an entire yield. yieldWait is the part allowed for replicating the last
	// writes, which Redis 7.0 and later also do afterwards.
	yieldPause = 5 * time.Second
	yieldWait  = time.Second
	yieldPoll  = 5 * time.Millisecond
)

func (a *Applier) forSite(ctx context.Context, s site.Step, t Target) error {
	switch s.Do {
	case site.Dismiss:
		return a.dismiss(ctx, t)
	case site.Fence, site.Depose:
		return a.fenceOther(ctx, s, t)
	case site.Stop:
		s.Memory.State = fleet.SiteStopped
		return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site = m.Site.With(s.Memory.Site) })
	}
	if t.Redis == nil {
		return nil // exited since planning
	}
	if t.Network.As != "" { // the internal user may neither change users nor save
		t.Redis = a.siteServer(t, t.Goal.Addr)
		defer t.Redis.Close()
	}
	switch s.Do {
	case site.SetMark:
		return a.Effects.Do(ctx, LabelSiteMark, func(ctx context.Context) error { return setMarks(ctx, s, t) })
	case site.Freeze:
		return a.Effects.Do(ctx, LabelSitePark, func(ctx context.Context) error { return t.Redis.Freeze(ctx, s.Self.Master) })
	case site.Leave:
		return a.switchMode(ctx, s, t)
	case site.Joined:
		return a.joined(ctx, s, t)
	case site.Yield:
		return a.yield(ctx, s, t)
	case site.Hide:
		if err := a.lowerPriority(ctx, t); err != nil {
			return err
		}
		return a.hide(ctx, t)
	case site.Keep:
		return a.preserveData(ctx, s, t)
	case site.Follow:
		return a.followSite(ctx, s, t)
	case site.Attach:
		if t.Goal.Cluster != nil {
			return a.switchMode(ctx, s, t)
		}
		return a.attach(ctx, s, t)
	}
	return a.Effects.Do(ctx, LabelSitePark, func(ctx context.Context) error { return t.Redis.ReplicaOf(ctx, site.Nowhere()) })
}

// hide gives a server the address and the login of a standby server.
func (a *Applier) hide(ctx context.Context, t Target) error {
	return a.configSet(ctx, LabelSiteHide, t, "replica-announce-ip", site.Hidden,
		"masterauth", t.Password.Reveal(), "masteruser", site.Login(a.Node))
}

// configSet applies name-value pairs with CONFIG SET, in order.
func (a *Applier) configSet(ctx context.Context, label effect.Label, t Target, pairs ...string) error {
	return a.Effects.Do(ctx, label, func(ctx context.Context) (err error) {
		for i := 0; i < len(pairs) && err == nil; i += 2 {
			err = t.Redis.ConfigSet(ctx, pairs[i], pairs[i+1])
		}
		return err
	})
}

// yield demotes a master. Paused writes are rejected, and clients are disconnected so that they
// rediscover the master.
func (a *Applier) yield(ctx context.Context, s site.Step, t Target) error {
	// A full disk must not prevent the demotion.
	noted := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site.Yielded = true })
	return errors.Join(noted, a.Effects.Do(ctx, LabelSitePark, func(ctx context.Context) error {
		if err := t.Redis.PauseWrites(ctx, yieldPause); err != nil {
			return err
		}
		a.awaitSuccessor(ctx, s.Successors, t)
		if err := t.Redis.ReplicaOf(ctx, site.Nowhere()); err != nil {
			return err
		}
		return errors.Join(t.Redis.Unpause(ctx), t.Redis.EndClients(ctx))
	}))
}

// awaitSuccessor waits for a successor to catch up, because Redis 6.2 drops its replicas when demoted.
func (a *Applier) awaitSuccessor(ctx context.Context, successors site.Servers, t Target) {
	successor, found := successors.Any(func(s site.Server) bool { return s.Link })
	if !found {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, yieldWait)
	defer cancel()
	c := a.siteServer(t, successor.Addr)
	defer c.Close()
	for own := t.Redis.Site(ctx, t.Goal.Group); ctx.Err() == nil && !c.Site(ctx, t.Goal.Group).Continues(own.SiteData); {
		time.Sleep(yieldPoll)
	}
}

// fenceOther fences a server of the other site and sets its priority to 0. If that site's agents
// are down, its sentinels would otherwise promote each server in turn.
func (a *Applier) fenceOther(ctx context.Context, s site.Step, t Target) error {
	c := a.siteServer(t, s.To.Addr)
	defer c.Close()
	now := c.Site(ctx, t.Goal.Group)
	if now.Mark != s.To.Mark || s.Do == site.Depose && !now.Master {
		return ErrLater // another agent acted first
	}
	return a.Effects.Do(ctx, LabelSiteFence, func(ctx context.Context) (err error) {
		if now.Cluster {
			err = c.Freeze(ctx, now.Master)
		}
		if err == nil && now.Mark.Epoch < s.Memory.Epoch {
			err = errors.Join(c.ConfigSet(ctx, "replica-priority", "0"), c.SetMark(ctx, site.Mark{Epoch: s.Memory.Epoch, State: fleet.SiteFenced}.User(t.Goal.Group), nil))
		}
		if err != nil || s.Do == site.Fence {
			return err
		}
		if err := c.ReplicaOf(ctx, site.Nowhere()); err != nil {
			return err
		}
		return c.EndClients(ctx)
	})
}

// followSite starts replication from s.To, provided it is still the process that was validated.
func (a *Applier) followSite(ctx context.Context, s site.Step, t Target) error {
	err := a.Effects.Do(ctx, LabelSiteAdmit, func(ctx context.Context) error {
		c := a.siteServer(t, s.To.Addr)
		defer c.Close()
		if now := c.Site(ctx, t.Goal.Group); now.RunID != s.To.RunID || now.ReplID != s.To.ReplID {
			return ErrLater
		}
		return c.Admit(ctx, site.Login(a.Node), t.Password.Reveal())
	})
	if err == nil {
		err = a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site.Own, m.Site.Slots = false, s.To.Shard.Slots })
	}
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelSiteFollow, func(ctx context.Context) error { return t.Redis.ReplicaOf(ctx, s.To.Addr) })
}

// saveSnapshot saves the data of a server that receives no writes. It returns ErrLater until the snapshot is
// complete, and newer than the AOF.
func (a *Applier) saveSnapshot(ctx context.Context, s site.Step, t Target) error {
	info, err := t.Redis.Observe(ctx)
	switch {
	case err != nil:
		return err
	case info.AOFRewrite && info.AOFRewriteFailed:
		return errors.New("its last AOF rewrite failed, and it cannot save its data until one succeeds: check its disk")
	case info.Snapshot, info.AOFRewrite, info.AOFPending && info.AOFOK:
		return ErrLater
	case s.Memory.Saving != s.Self.Name() || !info.SaveOK:
		if err := a.Effects.Do(ctx, LabelSiteSave, t.Redis.BeginSave); err != nil {
			return err
		}
		if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site.Saving = s.Self.Name() }); err != nil {
			return err
		}
		if !info.SaveOK {
			return errors.New("its last snapshot failed, and it cannot continue until its data is saved: check its disk")
		}
		return ErrLater
	}
	return nil
}

// preserveData saves a parked server's data and hard-links the snapshot, so that later saves do not
// replace it.
func (a *Applier) preserveData(ctx context.Context, s site.Step, t Target) error {
	if err := a.saveSnapshot(ctx, s, t); err != nil {
		return err
	}
	if err := a.Effects.Do(ctx, LabelSiteKeep, func(context.Context) error { return keepSnapshot(Dir(a.DataDir, t.Goal.ID)) }); err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site.Saving, m.Site.Kept = "", s.Self.Name() })
}

func keepSnapshot(dir string) error {
	dump := filepath.Join(dir, rdb.DefaultNames().RDB)
	saved, err := os.Lstat(dump)
	for n := 1; err == nil; n++ {
		to := filepath.Join(dir, fmt.Sprintf("kept-%d.rdb", n))
		var there fs.FileInfo
		if there, err = os.Lstat(to); errors.Is(err, fs.ErrNotExist) {
			return os.Link(dump, to)
		}
		if err == nil && os.SameFile(saved, there) {
			return nil
		}
	}
	return err
}

// attach assigns a promoted site's server its role. If the server lacks only the latest writes, its
// priority is raised before the link is up, because the newly started sentinels then poll it only
// every 10 s.
func (a *Applier) attach(ctx context.Context, s site.Step, t Target) error {
	if !t.Goal.Drained && s.Memory.State == fleet.SiteStarting && (!s.To.Answered || s.To.Continues(s.Self.SiteData)) {
		if err := a.raisePriority(ctx, t); err != nil {
			return err
		}
	}
	role := func() error {
		return a.Effects.Do(ctx, LabelSiteAttach, func(ctx context.Context) error { return t.Redis.ReplicaOf(ctx, s.To.Addr) })
	}
	if !s.To.Answered { // first drop any link to the other site, which must never see this address
		if err := role(); err != nil {
			return err
		}
	}
	written, err := a.leaveStandbyLogin(ctx, t)
	if err != nil {
		return err
	}
	if err := role(); err != nil {
		return err
	}
	if err := a.Effects.Do(ctx, LabelRewrite, func(ctx context.Context) error { return a.rewrite(ctx, t, written...) }); err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Site.Detached = false })
}

func (a *Applier) dismiss(ctx context.Context, t Target) error {
	err := a.Effects.Do(ctx, LabelSiteDismiss, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		return a.Starter.Retire(ctx, t.Goal.ID)
	})
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelSiteFile, func(context.Context) error { return putAside(a.confOf(&t.Goal)) })
}

// siteConf writes the site marker to f, so that it is visible from startup, and removes the
// previous process's site logins.
func (a *Applier) siteConf(g *fleet.InstanceGoal, m site.Memory, f *redisconf.File) {
	if g.Site == nil {
		return
	}
	removeLines(f, "user", func(u []string) bool { return len(u) == 0 || site.IsMark(u[0]) || site.IsLogin(u[0]) })
	f.Add("user", site.Mark{Epoch: m.Epoch, State: m.State}.User(g.Group), "off")
	if g.Cluster != nil {
		clusterSiteConf(g, m, f)
	}
	if m.Detached {
		f.Set("replica-announce-ip", site.Hidden)
		f.Set("masteruser", site.Login(a.Node))
		f.Set("masterauth", lastArg(f, "requirepass")) // never an internal user's
	}
}

// promotedConf sets the epochs of a sentinel started by a site promotion.
func promotedConf(g *fleet.InstanceGoal, m site.Memory, f *redisconf.File) {
	if m.State == fleet.SiteStarting {
		epoch := strconv.Itoa(site.SentinelEpoch(m.Site))
		f.Set("sentinel config-epoch", g.Monitor.MasterName, epoch)
		f.Set("sentinel current-epoch", epoch)
	}
}
