package replace

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// resetStep is the next step in resetting a group's sentinels.
type resetStep struct {
	// node is the sentinel to reset now, if any.
	node string
	// waits is the reason to wait, or empty if all resets are done.
	waits string
}

// nextReset picks the next sentinel to reset. After SENTINEL RESET, a sentinel cannot promote a
// replica for up to 10 s (hazard S5). A reset therefore requires a healthy master, no failover in
// progress, other sentinels that can promote, and a previous reset that is either known to have
// succeeded or at least gap old.
//
// newcomer is a node whose instances need not be running yet. sinceLast is the time since this
// coordinator first saw the last token.
func (ms memberSet) nextReset(newcomer string, sinceLast, gap time.Duration) resetStep {
	checks := []func() string{
		func() string { return ms.whyMissing(newcomer) }, ms.whyResetPending, ms.whyUnsettled, ms.whyIncomplete, ms.whyFormerAlive,
		func() string { return ms.whyTooSoon(sinceLast, gap) },
	}
	for _, check := range checks {
		if why := check(); why != "" {
			return resetStep{waits: why}
		}
	}
	for _, m := range ms.sentinels {
		if len(ms.nonMembers(m)) == 0 {
			continue
		}
		if why := ms.whyReplicaUnknown(m); why != "" {
			return resetStep{waits: why}
		}
		return resetStep{node: m.Node, waits: "waiting for the sentinel on " + m.Node + " to complete its reset"}
	}
	return resetStep{}
}

// whyMissing returns a reason to wait if a sentinel is down: it is a voter and may remember former
// members.
func (ms memberSet) whyMissing(newcomer string) string {
	for _, m := range ms.sentinels {
		if !m.up && m.Node != newcomer {
			return "waiting for the sentinel on " + m.Node + ", which is down or not reporting"
		}
	}
	return ""
}

// whyResetPending returns a reason to wait if the last reset is pending. Tokens of removed or unstarted
// sentinels are ignored.
func (ms memberSet) whyResetPending() string {
	last := lastToken(ms.rec)
	if last == nil {
		return ""
	}
	for _, m := range ms.sentinels {
		if m.Node == last.Node && m.up && m.inst.Sentinel.Forgot != last.Token {
			return "waiting for the sentinel on " + m.Node + " to complete its reset"
		}
	}
	return ""
}

func lastToken(rec fleet.Group) *fleet.Forget {
	if rec.Members == nil {
		return nil
	}
	return rec.Members.Forget
}

// whyUnsettled returns a reason to wait unless the sentinels agree on a healthy master.
func (ms memberSet) whyUnsettled() string {
	full := slices.ContainsFunc(ms.servers, func(m member) bool { return m.up && m.inst.Redis.Full != nil })
	var master fleet.Addr
	for _, member := range ms.sentinels {
		if !member.up {
			continue
		}
		r := member.inst.Sentinel
		switch {
		case r.Tilt:
			return "waiting for the sentinel on " + member.Node + " to leave TILT mode"
		case strings.Contains(r.MasterFlags, "failover") || !health.Reached(health.MasterFlags(r.MasterFlags, full)):
			return "waiting for the sentinel on " + member.Node + " to see a healthy master"
		case master != (fleet.Addr{}) && r.Master != master:
			return "waiting for the sentinels to agree on the master"
		}
		master = r.Master
	}
	m := find(ms.servers, master)
	if m == nil || !m.up || m.inst.Redis.Role != fleet.RoleMaster {
		return "waiting for the server reported by the sentinels, " + master.String() + ", to be both master and a group member"
	}
	return ""
}

// whyIncomplete returns a reason to wait if a sentinel does not reach a running member.
func (ms memberSet) whyIncomplete() string {
	for _, m := range ms.sentinels {
		if !m.up {
			continue
		}
		for _, member := range ms.sentinels {
			if e, ok := entry(m.inst.Sentinel.Peers, member.Addr); member.up && member.Node != m.Node && (!ok || !isReached(e)) {
				return fmt.Sprintf("waiting for the sentinel on %s to reach the sentinel on %s", m.Node, member.Node)
			}
		}
		for _, r := range ms.servers {
			if e, ok := entry(m.inst.Sentinel.Replicas, r.Addr); r.up && r.Addr != m.inst.Sentinel.Master && (!ok || !isReached(e)) {
				return fmt.Sprintf("waiting for the sentinel on %s to reach the replica on %s", m.Node, r.Node)
			}
		}
	}
	return ""
}

// whyFormerAlive returns a reason to wait if a former member would be rediscovered immediately: it still
// responds, or the master lists it as a replica. After a power loss, that lasts until repl-timeout
// (60 s).
func (ms memberSet) whyFormerAlive() string {
	for _, member := range ms.sentinels {
		for _, e := range ms.nonMembers(member) {
			if m := find(ms.servers, member.inst.Sentinel.Master); m != nil && m.up && slices.Contains(m.inst.Redis.Replicas, e.Addr) {
				return fmt.Sprintf("waiting for the master on %s to drop removed replica %s", m.Node, e.Addr)
			}
			if stopped := e.Reached && !isReached(e); !stopped && !down(e.Flags) {
				return fmt.Sprintf("waiting for former member %s to be marked down by the sentinel on %s", e.Addr, member.Node)
			}
		}
	}
	return ""
}

// whyTooSoon returns a reason to wait for gap if the reports cannot show that the last reset succeeded: its sentinel
// still lists a former member, or a member is not reporting, so that whyIncomplete has not checked its rediscovery.
func (ms memberSet) whyTooSoon(since, gap time.Duration) string {
	last := lastToken(ms.rec)
	if last == nil || since >= gap {
		return ""
	}
	failed := slices.ContainsFunc(ms.sentinels, func(s member) bool { return s.Node == last.Node && len(ms.nonMembers(s)) > 0 })
	if failed || slices.ContainsFunc(slices.Concat(ms.servers, ms.sentinels), func(m member) bool { return !m.up }) {
		return "waiting " + gap.String() + " before the next sentinel reset"
	}
	return ""
}

// whyReplicaUnknown returns a reason to wait if a replica is in sync but another sentinel sees none to
// promote.
func (ms memberSet) whyReplicaUnknown(forgetting member) string {
	inSync := slices.ContainsFunc(ms.servers, func(m member) bool {
		return m.up && m.inst.Redis.Role == fleet.RoleReplica && m.inst.Redis.Link == "up" && m.inst.Redis.ReplicaPriority > 0
	})
	if !inSync {
		return ""
	}
	for _, m := range ms.sentinels {
		if m.Node == forgetting.Node || !m.up {
			continue
		}
		if !slices.ContainsFunc(m.inst.Sentinel.Replicas, func(r fleet.SeenInstance) bool { return r.Promotable && !down(r.Flags) }) {
			return "waiting for the sentinel on " + m.Node + " to see a promotable replica"
		}
	}
	return ""
}
