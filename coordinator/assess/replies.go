package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// LockedOut explains an instance that refuses its own agent, and how to repair it.
const LockedOut = "its password was changed manually, and its agent cannot log in; set the group's password again, or stop the " +
	"instance so that its agent restarts it"

const (
	maxClients       = "ERR max number of clients reached"
	maxClientsAdvice = "close unneeded connections, or raise maxclients in the spec"
)

// errorReply is the error with which a running instance answers, and its cause or fix.
type errorReply struct{ code, why string }

// findErrorReplies identifies the instances that run but answer with an error. Sentinel considers a server down if it
// answers PING with an error, so the votes of its peers do not distinguish it from a dead one.
func (v *view) findErrorReplies() {
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		switch {
		case !m.agentOnline() || m.inst == nil:
		case !m.up:
			m.reply = v.errorReplyOf(m)
		case m.kind == fleet.KindRedis && m.inst.Redis.Role == fleet.RoleReplica && !strings.HasPrefix(m.inst.Redis.Version, "6."):
			m.reply = diskReply(m.inst.Redis) // it still replicates, and since Redis 7.0 fails PING like a master
		}
	}
}

func diskReply(r *fleet.RedisReport) errorReply {
	switch {
	case r.AOFError:
		return errorReply{"MISCONF", "it cannot write its append-only file; " + diskAdvice}
	case r.SaveError && r.SaveStops:
		return errorReply{"MISCONF", "it cannot write its snapshot; " + saveAdvice}
	}
	return errorReply{}
}

func (v *view) errorReplyOf(m *member) errorReply {
	switch code, r := m.inst.ErrorReply, m.inst.Redis; {
	case m.inst.RefusesLogin():
		return errorReply{code, LockedOut}
	case code == "BUSY":
		return errorReply{code, "a script or module command is blocking it; wait, or end a script with SCRIPT KILL or FUNCTION KILL"}
	case strings.HasPrefix(code, "ERR max number of clients"), r != nil && r.NoClients && !r.AOFError && !r.SaveError:
		return errorReply{cmp.Or(code, maxClients), maxClientsAdvice}
	case code != "":
		return errorReply{code, m.inst.Reason}
	case m.inst.IsLoading():
		return errorReply{code: "LOADING"}
	case r == nil:
	case v.noPeerConnects(m): // whatever its report says, it has died or is partitioned
	case diskReply(r).code != "":
		return diskReply(r)
	case !r.PasswordOK:
		return errorReply{"WRONGPASS", "its password was changed manually; " + v.passwordAdvice()}
	}
	return errorReply{}
}

// noPeerConnects reports whether the probes of all other servers get no response from m.
func (v *view) noPeerConnects(m *member) bool {
	peers := live(v.servers)
	return len(peers) > 0 && !slices.ContainsFunc(peers, func(o *member) bool { return !o.failedToReach(m) })
}

func (v *view) passwordAdvice() string {
	return "to restore it, run: redfleet apply <(redfleet spec show) --settings " + v.g.Name
}

// answering returns the servers whose reports describe a running process, even if it answers with an error.
func (v *view) answering() []*member {
	return filter(v.servers, func(m *member) bool { return m.up || m.reply.code != "" && m.inst.Redis != nil })
}

// withErrorReplies appends the error replies that the reason for a group's state does not mention.
func (v *view) withErrorReplies(reason string) string {
	for _, m := range v.servers {
		if m.reply.code != "" && !m.isLoading() && !strings.Contains(reason, m.whyDown()) &&
			!strings.Contains(reason, m.node+" cannot write") {
			reason += fmt.Sprintf(" %s on %s %s.", m.id, m.node, m.whyDown())
		}
	}
	return reason
}
