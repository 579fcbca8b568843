package settings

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
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
)

// Report limits: drifted settings per instance, and bytes per value.
const (
	maxDrifted    = 5
	maxValueBytes = 60
)

// revertAttempt is one attempt to revert a setting.
type revertAttempt struct {
	name    string
	at      time.Time
	refused string
}

// driftState tracks an instance's manually changed settings. It is not persisted.
type driftState struct {
	// attempts holds the attempts of the last hour.
	attempts []revertAttempt
	// unreverted maps the settings reported as not reverted to the reason.
	unreverted map[string]string
	// warnedAt has the time of each warning about an unsafe or unknown directive.
	warnedAt map[string]time.Time
	aofGap   aofGap
	// chosenFor is the ID of the group whose chosen memory limit the last goal had, or "".
	chosenFor string
}

// checkDrift adds drift to the facts, and records one event per setting that cannot be reverted.
func (k *Checker) checkDrift(g fleet.InstanceGoal, s *observe.Seen, server []fleet.Drifted) {
	if s.Info != nil && !s.Info.Loading {
		server = slices.Concat(converge.PasswordDrift(&g, s.Facts, s.Info.PasswordOK, s.Info.MasterAuthOK), server)
	}
	d := converge.Drift{Settings: server}
	for _, one := range server {
		s.Drift = append(s.Drift, one.Name)
	}
	if s.Sentinel != nil && !s.Unmoved {
		d.Settings = sentinelDrifted(g.Monitor, s.Sentinel.Master)
	}
	if s.Info != nil {
		d.Used = s.Info.UsedMemory - s.Info.Uncounted
		d.Limit = s.Info.MaxMemory
		d.Replicas = len(s.Info.Replicas)
	}
	k.warnOfDroppedLimit(g)
	h := k.drift.Of(g.ID)
	if len(d.Settings) == 0 && h.unreverted == nil {
		return
	}
	h.attempts = slices.DeleteFunc(h.attempts, func(t revertAttempt) bool { return k.Now().Sub(t.at) > time.Hour })
	d.Times, d.Refused = map[string]int{}, map[string]string{}
	for _, t := range h.attempts {
		d.Times[t.name]++
		d.Refused[t.name] = t.refused
	}
	s.Facts.Drift = d
	reported := h.unreverted
	h.unreverted = nil
	for _, one := range converge.Drifted(&g, s.Facts) {
		if one.Left == "" {
			continue
		}
		if h.unreverted == nil {
			h.unreverted = map[string]string{}
		}
		h.unreverted[one.Name] = one.Left
		if reported[one.Name] != one.Left {
			k.Report(fleet.Event{Group: g.Group, Why: one.Left,
				What: fmt.Sprintf("%s on %s keeps %s %q, which is not reverted to %q", g.ID, k.Node, one.Name, one.Is, one.Want)})
		}
	}
}

// warnOfDroppedLimit reports a goal that has lost its chosen memory limit. Only a leader of 0.6.0 writes one.
func (k *Checker) warnOfDroppedLimit(g fleet.InstanceGoal) {
	h := k.drift.Of(g.ID)
	if h.chosenFor != "" && h.chosenFor == g.GroupID && g.Seed == nil && !g.Config.SetsMemory() {
		k.Warn(g, "an older coordinator has removed the chosen memory limit",
			"the server can now grow until the kernel kills it; set maxmemory in [group.config]")
	}
	h.chosenFor = ""
	if g.Config.ChosenMemory() > 0 {
		h.chosenFor = g.GroupID
	}
}

// sentinelDrifted returns the sentinel's failover settings that differ from the spec, named as in
// SENTINEL SET.
func sentinelDrifted(want *fleet.Monitor, is redis.Instance) (drift []fleet.Drifted) {
	if want == nil || is.DownAfter == 0 { // the sentinel does not know the master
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
		if c.is != c.want && (c.name != "failover-timeout" || is.FailoverTimeout != switchover.RetryTimeout) { // see stallWatch
			drift = append(drift, fleet.Drifted{Name: c.name, Is: strconv.FormatInt(c.is, 10), Want: strconv.FormatInt(c.want, 10)})
		}
	}
	return drift
}

// SentinelDriftReport formats a sentinel's drift for the report. It omits the quorum, which has its own
// check.
func SentinelDriftReport(want *fleet.Monitor, is redis.Instance) (drift []string) {
	for _, d := range sentinelDrifted(want, is) {
		if d.Name != "quorum" {
			drift = append(drift, d.Name+" "+d.Want)
		}
	}
	return drift
}

// DriftReport returns the drifted settings, truncated to the report limits.
func DriftReport(g fleet.InstanceGoal, s observe.Seen) []fleet.Drifted {
	short := func(value string) string {
		if len(value) > maxValueBytes {
			return strings.ToValidUTF8(value[:maxValueBytes], "") + "…"
		}
		return value
	}
	all := converge.Drifted(&g, s.Facts)
	all = all[:min(len(all), maxDrifted)]
	for i, d := range all {
		all[i].Is, all[i].Want = short(d.Is), short(d.Want)
	}
	return all
}

// Revert reverts drifted settings. It reverts maxmemory first, so that a reverted policy does not
// evict keys to meet the drifted limit.
func (k *Checker) Revert(ctx context.Context, s converge.Step, t apply.Target) error {
	defer k.Observer.ResetDrift(s.Instance)
	if i := slices.IndexFunc(s.Drift, func(d fleet.Drifted) bool { return d.Name == "maxmemory" }); i >= 0 {
		s.Drift = s.Drift[i : i+1]
	}
	for _, d := range s.Drift {
		done, err := k.Applier.SetBack(ctx, d, t)
		try := revertAttempt{name: d.Name, at: k.Now()}
		switch {
		case done:
			what := fmt.Sprintf("%s on %s: reverted %s from %q to %q", s.Instance, k.Node, d.Name, d.Is, d.Want)
			k.Log.Warn(what)
			k.Report(fleet.Event{Group: t.Goal.Group, What: what, Why: s.Reason})
		case redis.Refused(err):
			try.refused, err = "it rejects the change at runtime", nil
		default:
			return err
		}
		h := k.drift.Of(s.Instance)
		h.attempts = append(h.attempts, try)
		if err != nil {
			return err
		}
	}
	return nil
}
