package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// checker checks the promises by directly observing Consul writes, files and network traffic.
type checker struct {
	w   *World
	ctx context.Context

	mu sync.Mutex
	// sessionOwners maps each session to the process that created it.
	sessionOwners map[string]*process
	// elected holds each group's recorded decisions since the last recovery, if any.
	elected map[string]map[string]string
	// goals holds the committed goals by goalKey. epochs holds the highest epoch that each node
	// followed.
	goals map[string]string
	// planners holds the writer of each goal. unknowable marks excused reuses of an epoch.
	planners   map[string]*process
	unknowable map[string]bool
	acted      decisions
	// assigned holds the instance states in each node's goal.
	assigned map[string]map[fleet.InstanceID]fleet.InstanceState
	epochs   map[string]uint64
	// storedPassword marks nodes that have stored their group password.
	storedPassword map[string]bool
	// confirming marks nodes that await the confirmation step of main's bootstrap.
	confirming map[string]bool
	// sentinels holds the state of each sentinel.conf before a render.
	sentinels  map[string]redisconf.SentinelState
	states     map[fleet.InstanceID]map[string]fleet.InstanceState
	lostConsul bool
	// before is Consul's state before its last data loss. recoveries counts the rebuilds.
	before     *lostState
	recoveries int
	// droppedGroups marks groups that nodes still run but that Consul dropped before its total loss.
	// Recovery does not restore them.
	droppedGroups   map[string]bool
	halfFormed      bool
	restoredAt      time.Duration
	lostDisk        map[string]bool
	wipedEver       map[string]bool
	sentinelHistory sentinelHistory
	duplicates      map[string]bool
	nameTaken       bool
	cloned          []string
}

func newChecker(ctx context.Context, w *World) *checker {
	return &checker{
		w: w, ctx: ctx, sessionOwners: map[string]*process{}, elected: map[string]map[string]string{}, goals: map[string]string{}, planners: map[string]*process{}, unknowable: map[string]bool{},
		assigned: map[string]map[fleet.InstanceID]fleet.InstanceState{}, acted: decisions{}, droppedGroups: map[string]bool{},
		epochs: map[string]uint64{}, storedPassword: map[string]bool{}, confirming: map[string]bool{}, sentinels: map[string]redisconf.SentinelState{},
		states: map[fleet.InstanceID]map[string]fleet.InstanceState{}, duplicates: map[string]bool{}, lostDisk: map[string]bool{}, wipedEver: map[string]bool{},
	}
}

// checkNoSecrets checks that text contains no plaintext password (secrets-stay-secret).
func (c *checker) checkNoSecrets(where string, text []byte) {
	if p := c.w.clients.knownPassword(); p != "" && bytes.Contains(text, []byte(p)) || c.w.clients.logins.leaked(text) {
		c.w.fail("secrets-stay-secret", "the password is in plaintext in %s", where)
	}
}

func (c *checker) checkArgv(argv []string) {
	c.checkNoSecrets("an argument list", []byte(strings.Join(argv, " ")))
}

// checkCommand checks that redfleet's commands assign only roles chosen by Sentinel (sentinel-owns-master),
// and never shut down or flush an instance (fail-static, data-wins).
func (c *checker) checkCommand(p *process, b []byte) {
	if c.resetsDowntime(p, b) {
		return
	}
	i := -1
	for word := range bytes.SplitSeq(b, []byte("\r\n")) {
		if i++; len(word) < len("SLAVEOF") || len(word) > len("REPLICAOF") {
			continue
		}
		for _, bad := range []string{"FLUSHALL", "FLUSHDB", "SHUTDOWN"} {
			if bytes.EqualFold(word, []byte(bad)) {
				c.w.fail("fail-static", "%s sent %s to an instance", p.name, bad)
			}
		}
		if bytes.EqualFold(word, []byte("REPLICAOF")) || bytes.EqualFold(word, []byte("SLAVEOF")) {
			c.checkRoleChange(p, bytes.Split(b, []byte("\r\n"))[i:])
		}
	}
}

// resetsDowntime reports whether b is one packet that promotes the local replica and has it follow the same master
// again. That changes no role.
func (c *checker) resetsDowntime(p *process, b []byte) bool {
	s := c.w.systemd[p.host]
	if s == nil || !bytes.Contains(b, []byte("REPLICAOF")) {
		return false
	}
	return slices.ContainsFunc([]int{6379, 6380}, func(port int) bool {
		own := s.serverAt(port)
		if own == nil {
			return false
		}
		master := own.Follows()
		return bytes.EqualFold(b, slices.Concat(resp.Command("REPLICAOF", "NO", "ONE"),
			resp.Command("REPLICAOF", master.Host, strconv.Itoa(master.Port))))
	})
}

func (w *World) sent(p *process, b []byte) {
	w.checker.checkCommand(p, b)
	if bytes.Contains(b, []byte("\r\nFAILOVER\r\n")) || bytes.Contains(b, []byte("\r\nfailover\r\n")) {
		w.ledger.recordFailoverRequest(p.host)
	}
}

// checkDaemonExit checks that a daemon exits only over a name conflict.
func (c *checker) checkDaemonExit(p *process, err error) {
	c.mu.Lock()
	node, _, _ := strings.Cut(p.name, "/")
	twins := c.duplicates[strings.TrimPrefix(node, "twin-")]
	c.mu.Unlock()
	if twins && errors.Is(err, agent.ErrNameTaken) {
		c.w.cover.rule("name taken")
		return
	}
	c.w.fail("fail-static", "%s ended: %v", p.name, err)
}

// masterNode returns the node last reported to clients as master, or the master of the in-sync set.
func (c *checker) masterNode() string {
	if c.w.synchronous != nil {
		return c.w.synchronous.record().Master
	}
	c.w.clients.mu.Lock()
	defer c.w.clients.mu.Unlock()
	for _, n := range c.w.nodes {
		if n.host == c.w.clients.master.Host {
			return n.name
		}
	}
	return ""
}

// knownPassword returns the cached password, or "".
func (c *clients) knownPassword() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.password
}
