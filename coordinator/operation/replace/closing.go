package replace

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ClosesSentinels reports whether reshaping a group makes its sentinels start to require a password.
func ClosesSentinels(is, want fleet.GroupSpec) bool {
	return is.Monitor().AcceptsAnyone() && !want.Sentinel.Open
}

func precheckClosing(state fleet.State, group string, refuse func(string, ...any)) {
	if state.Groups[group].Adopted.Sharing() != nil {
		refuse("sentinels not managed by redfleet also monitor it, and a password would lock them out; "+
			"first run redfleet adopt %s --leave-shared", group)
	}
}

// closeSentinels gives open sentinels a password in three stages: they log in to each other, redfleet logs in to them,
// and they require it. An open sentinel accepts any login, and each stage waits until all members have the previous
// one, so a failover is always possible (promise never-locked-out).
//
// It runs after the membership changes, so that a dead node can be removed from the spec instead of awaited.
func (sh shape) closeSentinels() *decision {
	next := sh.is
	s := &next.Sentinel
	switch {
	case s.Open && s.Closing && sh.want.Sentinel.Open:
		s.Closing = false
		return sh.write(next, sh.joining, "the sentinels stay open")
	case s.Open && !s.Closing && !sh.want.Sentinel.Open:
		s.Closing = true
		return sh.write(next, sh.joining, "the sentinels start to log in to each other")
	case !s.Closing:
		return nil
	}
	if node := sh.nodeBehind(); node != "" {
		return &decision{waits: "waiting for " + node + ", which a sentinel password would lock out; " +
			"start its agent and sentinel, or remove the node"}
	}
	if s.Open {
		s.Open = false
		return sh.write(next, sh.joining, "redfleet starts to log in to the sentinels")
	}
	s.Closing = false
	return sh.write(next, sh.joining, "the sentinels start to require a password")
}

// nodeBehind returns a node whose agent or sentinel has not applied the current settings, or "". Servers count too,
// because their fence queries the sentinels.
func (sh shape) nodeBehind() string {
	for _, m := range slices.Concat(sh.servers, sh.sentinels) {
		if sh.state.Reports[m.Node].Report.Epoch < sh.state.Goals[m.Node].Epoch {
			return m.Node
		}
	}
	for _, m := range sh.sentinels {
		if !m.up || m.inst.Sentinel.Change < sh.monitor.Change {
			return m.Node
		}
	}
	return ""
}
