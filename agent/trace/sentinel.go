package trace

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// sentinelChannels returns the Sentinel event channels to subscribe to. Discovery events are excluded.
func sentinelChannels() []string {
	return []string{
		"+sdown", "-sdown", "+odown", "-odown", "+new-epoch", "+try-failover", "+vote-for-leader", "+elected-leader", "+selected-slave",
		"+failover-state-wait-promotion", "+promoted-slave", "+slave-reconf-done", "+switch-master", "+failover-end", "+failover-end-for-timeout",
		"-failover-abort-not-elected", "-failover-abort-no-good-slave", "-failover-abort-slave-timeout",
		"+convert-to-slave", "+fix-slave-config", "+tilt", "-tilt",
	}
}

// sentinel holds the context that Sentinel's events omit.
type sentinel struct {
	// epoch is the current epoch; tried is that of the sentinel's last failover attempt.
	epoch, tried uint64
	// answered is when master last replied; unanswered is when the pending PING was sent.
	master               fleet.Addr
	answered, unanswered time.Time
}

// overdue is the age at which a pending PING counts as unanswered.
const overdue = 100 * time.Millisecond

func (bu *Buffer) sentinel(id fleet.InstanceID) *sentinel {
	if bu.sentinels[id] == nil {
		bu.sentinels[id] = &sentinel{}
	}
	return bu.sentinels[id]
}

// pingTimes holds the ages of the master's last reply and of the pending PING, as polled from a
// sentinel.
type pingTimes struct {
	Began, Ended    time.Time
	Master          fleet.Addr
	Answer, Pending time.Duration
}

// SeePings stores p in case the sentinel later marks the master down.
func (bu *Buffer) SeePings(id fleet.InstanceID, p pingTimes) {
	s := bu.sentinel(id)
	s.master, s.answered, s.unanswered = p.Master, time.Time{}, time.Time{}
	if p.Answer > p.Pending || p.Pending == 0 { // otherwise both date from the master's discovery
		s.answered = p.Began.Add(-p.Answer)
	}
	if p.Pending >= overdue {
		s.unanswered = p.Ended.Add(-p.Pending)
	}
}

// Record records an event from sentinel g. It ignores events about other masters, which an adopted
// sentinel may also monitor.
func (bu *Buffer) Record(g *fleet.InstanceGoal, now time.Time, word, text string) {
	s, f := bu.sentinel(g.ID), strings.Fields(text)
	e := fleet.TraceEvent{At: now, Word: word}
	switch {
	case word == "+tilt", word == "-tilt":
	case word == "+new-epoch" && len(f) > 0:
		s.epoch = number(f[len(f)-1])
		return
	case word == "+vote-for-leader" && len(f) > 1:
		e.Of, e.Epoch = voted(g, f[len(f)-2]), number(f[len(f)-1])
	case word == "+switch-master" && len(f) == 5 && f[0] == g.Monitor.MasterName:
		e.Of, e.To = name(g, address(f[1:])), name(g, address(f[3:]))
	case len(f) >= 4 && f[0] == "master" && f[1] == g.Monitor.MasterName:
		e.Of, e.Role = name(g, address(f[2:])), "master"
		if at := slices.Index(f, "#quorum"); at > 0 && at+1 < len(f) {
			e.Text = f[at+1]
		}
		if word == "+sdown" && s.master == address(f[2:]) {
			bu.Add(g, now, s.signs(e.Of)...)
		}
	case len(f) >= 8 && f[4] == "@" && f[5] == g.Monitor.MasterName:
		e.Of, e.Role = name(g, address(f[2:])), strings.Replace(f[0], "slave", "replica", 1)
	default:
		return
	}
	if word == "+sdown" {
		e.For = g.Monitor.DownAfter // how long the instance has not answered
	}
	if word == "+try-failover" {
		s.tried = s.epoch
	}
	if word == "+try-failover" || word == "+elected-leader" {
		e.Epoch = s.tried
	}
	bu.Add(g, now, e)
}

func (s *sentinel) signs(master string) (marks []fleet.TraceEvent) {
	if !s.answered.IsZero() {
		marks = append(marks, fleet.TraceEvent{At: s.answered, Word: fleet.MarkLastAnswer, Of: master})
	}
	if !s.unanswered.IsZero() {
		marks = append(marks, fleet.TraceEvent{At: s.unanswered, Word: fleet.MarkUnanswered, Of: master})
	}
	return marks
}

// voted returns the node of the sentinel with this id, or id if unknown.
func voted(g *fleet.InstanceGoal, id string) string {
	for _, m := range g.Sentinels {
		if m.ID == id {
			return m.Node
		}
	}
	return id
}

func address(hostPort []string) fleet.Addr {
	port, _ := strconv.Atoi(hostPort[1])
	return fleet.Addr{Host: fleet.Host(hostPort[0]), Port: port}
}

func number(s string) uint64 {
	n, _ := strconv.ParseUint(s, 10, 64)
	return n
}
