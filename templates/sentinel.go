package templates

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// SentinelData is the input of the sentinel.conf template.
type SentinelData struct {
	Node
	Group, GroupID string
	Engine         string
	// MyID is the id that the coordinator chose, 40 hex digits (hazard S4).
	MyID string
	// Addr is the announced address. The sentinel also listens on its port.
	Addr fleet.Addr
	// Monitor contains the settings for monitoring the group.
	Monitor fleet.Monitor
	// Master applies only to the first start. Afterwards Sentinel tracks the master (promise
	// sentinel-owns-master).
	Master fleet.Addr
	// AuthPass authenticates to servers, and SentinelPass to other sentinels (hazards S9, S10).
	// Both equal Password except during a rotation.
	AuthPass, SentinelPass string
	// KnownReplicas and KnownSentinels spare a new sentinel the wait for discovery (hazard S1).
	// List only nodes that are empty or share the group's replication history (hazard S14).
	KnownReplicas  []fleet.Addr
	KnownSentinels []fleet.Member
	// Aliases is set if adopted replicas may refer to their master by hostname. Without
	// resolve-hostnames, Sentinel would see a wrong master, reconfigure them and disconnect their
	// clients.
	Aliases bool
}

// NewSentinelData builds the template data for node from a goal with Monitor set. All servers
// except master become known replicas: a sentinel cannot discover them while the master is down,
// and could lead a failover with none to promote (hazard S1). Peers are listed only while the goal
// has a Seed.
func NewSentinelData(g fleet.InstanceGoal, n Node, node string, master fleet.Addr) SentinelData {
	d := SentinelData{
		Node: n, Group: g.Group, GroupID: g.GroupID, Engine: g.Engine, Addr: g.Addr,
		Master: master, AuthPass: n.Password, SentinelPass: n.Password,
	}
	if g.Monitor != nil {
		d.Monitor = *g.Monitor
	}
	for _, peer := range g.Sentinels {
		if peer.Node == node {
			d.MyID = peer.ID
		} else if g.Seed != nil {
			d.KnownSentinels = append(d.KnownSentinels, peer)
		}
	}
	for _, server := range g.Servers {
		d.Aliases = d.Aliases || server.Alias != ""
		if server.Addr != master {
			d.KnownReplicas = append(d.KnownReplicas, server.Addr)
		}
	}
	return d
}

// String describes d without its passwords (promise secrets-stay-secret).
func (d SentinelData) String() string {
	return "sentinel.conf of " + d.Group + " at " + d.Addr.String()
}

// GoString keeps the passwords out of %#v.
func (d SentinelData) GoString() string { return d.String() }

// Open reports whether the sentinel accepts clients without a password.
func (d SentinelData) Open() bool { return d.Monitor.AcceptsAnyone() }

// Since is like RedisData.Since.
func (d SentinelData) Since(version string) bool { return since(d.Engine, d.Version, version) }

// Hostnames reports whether instances announce hostnames. All or none must (hazard S11).
func (d SentinelData) Hostnames() bool { return d.Monitor.Announce == fleet.AnnounceHostname }

// DownAfterMS returns down-after in milliseconds.
func (d SentinelData) DownAfterMS() int64 { return d.Monitor.DownAfter.Std().Milliseconds() }

// FailoverTimeoutMS returns the failover timeout in milliseconds.
func (d SentinelData) FailoverTimeoutMS() int64 {
	return d.Monitor.FailoverTimeout.Std().Milliseconds()
}

func (d SentinelData) check() error {
	m := d.Monitor
	switch {
	case !hexID(d.MyID):
		return fmt.Errorf("the sentinel's id %q must be 40 hex digits", d.MyID)
	case d.AuthPass == "" || d.SentinelPass == "":
		return errors.New("auth-pass and sentinel-pass must both be set (hazards S9, S10)")
	case m.MasterName == "" || m.Quorum < 1 || m.ParallelSyncs < 1:
		return errors.New("master name, quorum and parallel-syncs must be set")
	case d.DownAfterMS() < 1 || d.FailoverTimeoutMS() < 1:
		return errors.New("down-after and failover-timeout must be at least a millisecond")
	case d.Master.Host == "" || d.Master.Port < 1:
		return errors.New("there is no master to monitor")
	}
	for _, word := range []string{d.AuthPass, d.SentinelPass, m.MasterName} {
		if !redisconf.SafeUnquoted(word) {
			return errors.New("the password or master name contains a space, quote or line break: Sentinel rewrites them without quotes " +
				"and would fail to restart; choose one without these characters")
		}
	}
	for _, peer := range d.KnownSentinels {
		if !hexID(peer.ID) || peer.ID == d.MyID {
			return fmt.Errorf("the id of the known sentinel at %s must be 40 hex digits and differ from this sentinel's (hazard S4)", peer.Addr)
		}
	}
	return checkCommon(d.Addr, d.Node)
}

func hexID(id string) bool { return len(id) == 40 && strings.Trim(id, "0123456789abcdef") == "" }

// wants returns the directives that the rendered sentinel.conf must contain.
func (d SentinelData) wants() []want {
	name, m := d.Monitor.MasterName, d.Monitor
	wants := append(d.guarded(wantsCommon(d.Addr.Port, d.Node)),
		one("sentinel myid", d.MyID),
		one("sentinel announce-ip", d.Addr.Host),
		one("sentinel announce-port", strconv.Itoa(d.Addr.Port)),
		one("sentinel deny-scripts-reconfig", "yes"),
		one("sentinel monitor", name, d.Master.Host, strconv.Itoa(d.Master.Port), strconv.Itoa(m.Quorum)),
		one("sentinel auth-pass", name, d.AuthPass),
		one("sentinel down-after-milliseconds", name, strconv.FormatInt(d.DownAfterMS(), 10)),
		one("sentinel failover-timeout", name, strconv.FormatInt(d.FailoverTimeoutMS(), 10)),
		one("sentinel parallel-syncs", name, strconv.Itoa(m.ParallelSyncs)),
	)
	if d.Hostnames() {
		wants = append(wants, one("sentinel resolve-hostnames", "yes"), one("sentinel announce-hostnames", "yes"))
	} else if d.Aliases {
		wants = append(wants, one("sentinel resolve-hostnames", "yes"))
	}
	if d.Since("7.0") {
		wants = append(wants, one("sentinel master-reboot-down-after-period", name, strconv.FormatInt(d.DownAfterMS(), 10)))
	}
	return append(wants, d.knownWants()...)
}

// guarded adjusts the authentication directives in wants according to Open.
func (d SentinelData) guarded(wants []want) []want {
	if !d.Open() {
		return append(wants, one("sentinel sentinel-pass", d.SentinelPass))
	}
	for i, w := range wants {
		switch w.name {
		case "protected-mode":
			wants[i] = one("protected-mode", "no")
		case "requirepass":
			wants[i].lines = nil
		}
	}
	return wants
}

func (d SentinelData) knownWants() []want {
	replicas, peers := want{name: "sentinel known-replica"}, want{name: "sentinel known-sentinel"}
	for _, r := range d.KnownReplicas {
		replicas.lines = append(replicas.lines, []string{d.Monitor.MasterName, r.Host, strconv.Itoa(r.Port)})
	}
	for _, p := range d.KnownSentinels {
		peers.lines = append(peers.lines, []string{d.Monitor.MasterName, p.Addr.Host, strconv.Itoa(p.Addr.Port), p.ID})
	}
	return []want{replicas, peers}
}
