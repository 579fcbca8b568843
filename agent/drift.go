package agent

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// A report has room for the values of so many settings of an instance, and for so much of each.
const (
	mostDrifted = 5
	mostValue   = 60
)

// setBack is one try to give a setting its value again.
type setBack struct {
	name    string
	at      time.Time
	refused string
}

// byHand is what an agent keeps of an instance's settings that were changed by hand. It ends with the agent.
type byHand struct {
	// tries are those of the last hour.
	tries []setBack
	// left are the settings of which it was told that they stay, with the reason.
	left map[string]string
}

// seeDrift puts what differs among the facts, and tells once of each setting that stays against the spec's wish.
func (a *agent) seeDrift(g fleet.InstanceGoal, s *observe.Seen, server []fleet.Drifted) {
	d := converge.Drift{Settings: server}
	for _, one := range server {
		s.Drift = append(s.Drift, one.Name)
	}
	if s.Sentinel != nil && !s.Unmoved {
		d.Settings = sentinelDrifted(g.Monitor, s.Sentinel.Master)
	}
	if s.Info != nil {
		d.Used, d.Limit, d.Replicas = s.Info.UsedMemory-s.Info.Uncounted, s.Info.MaxMemory, len(s.Info.Replicas)
	}
	h := a.byHand[g.ID]
	if len(d.Settings) == 0 && h.left == nil {
		return
	}
	h.tries = slices.DeleteFunc(h.tries, func(t setBack) bool { return a.now().Sub(t.at) > time.Hour })
	d.Times, d.Refused = map[string]int{}, map[string]string{}
	for _, t := range h.tries {
		d.Times[t.name]++
		d.Refused[t.name] = t.refused
	}
	s.Facts.Drift = d
	told := h.left
	h.left = nil
	for _, one := range converge.Drifted(&g, s.Facts) {
		if one.Left == "" {
			continue
		}
		if h.left == nil {
			h.left = map[string]string{}
		}
		if h.left[one.Name] = one.Left; told[one.Name] != one.Left {
			a.pub.Tell(fleet.Event{Group: g.Group, Why: one.Left,
				What: fmt.Sprintf("%s on %s keeps %s %q, and is not set back to %q", g.ID, a.cfg.Node, one.Name, one.Is, one.Want)})
		}
	}
	a.byHand[g.ID] = h
}

// sentinelDrifted compares what a sentinel goes by in a failover with the spec, by the names of SENTINEL SET.
func sentinelDrifted(want *fleet.Monitor, is redis.Instance) (drift []fleet.Drifted) {
	if want == nil || is.DownAfter == 0 { // it does not know the master
		return nil
	}
	for _, c := range []struct {
		name     string
		is, want int64
	}{
		{"down-after-milliseconds", is.DownAfter.Milliseconds(), want.DownAfter.Std().Milliseconds()},
		{"failover-timeout", is.FailoverTimeout.Milliseconds(), want.FailoverTimeout.Std().Milliseconds()},
		{"parallel-syncs", int64(is.ParallelSyncs), int64(want.ParallelSyncs)},
		{"quorum", int64(is.Quorum), int64(want.Quorum)},
	} {
		if c.is != c.want {
			drift = append(drift, fleet.Drifted{Name: c.name, Is: strconv.FormatInt(c.is, 10), Want: strconv.FormatInt(c.want, 10)})
		}
	}
	return drift
}

// sentinelDrift is that in the words of a report; the quorum has a check of its own.
func sentinelDrift(want *fleet.Monitor, is redis.Instance) (drift []string) {
	for _, d := range sentinelDrifted(want, is) {
		if d.Name != "quorum" {
			drift = append(drift, d.Name+" "+d.Want)
		}
	}
	return drift
}

// reportedByHand is as much of it as a report has room for.
func reportedByHand(g fleet.InstanceGoal, s observe.Seen) []fleet.Drifted {
	short := func(value string) string {
		if len(value) > mostValue {
			return strings.ToValidUTF8(value[:mostValue], "") + "…"
		}
		return value
	}
	all := converge.Drifted(&g, s.Facts)
	all = all[:min(len(all), mostDrifted)]
	for i, d := range all {
		all[i].Is, all[i].Want = short(d.Is), short(d.Want)
	}
	return all
}

// setBack carries that step out. A limit of memory goes first, so that no policy evicts for one that is about to go.
func (a *agent) setBack(ctx context.Context, s converge.Step, t apply.Target) error {
	defer a.observer.DriftAnew(s.Instance)
	if i := slices.IndexFunc(s.Drift, func(d fleet.Drifted) bool { return d.Name == "maxmemory" }); i >= 0 {
		s.Drift = s.Drift[i : i+1]
	}
	for _, d := range s.Drift {
		done, err := a.applier.SetBack(ctx, d, t)
		try := setBack{name: d.Name, at: a.now()}
		switch {
		case done:
			what := fmt.Sprintf("%s on %s: %s is set back from %q to %q", s.Instance, a.cfg.Node, d.Name, d.Is, d.Want)
			a.log.Warn(what)
			a.pub.Tell(fleet.Event{Group: t.Goal.Group, What: what, Why: s.Reason})
		case redis.Refused(err):
			try.refused, err = "it refuses that while it runs", nil
		default:
			return err
		}
		h := a.byHand[s.Instance]
		h.tries = append(h.tries, try)
		a.byHand[s.Instance] = h
		if err != nil {
			return err
		}
	}
	return nil
}
