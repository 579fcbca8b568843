package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/templates"
)

// nodeState is the node state that the fence loads from the agent's files.
type nodeState struct {
	config   specfile.AgentConfig
	store    *state.Store
	instance fleet.InstanceGoal
	// goal is the node's goal, reduced to this instance.
	goal     fleet.Goal
	password secret.Password
	rotated  apply.Rotated
	issuer   *pki.Issuer
	key      secret.Key
	find     engine.Finder
}

// loadServerState loads and validates the state for fencing a server.
func loadServerState(ctx context.Context, o Options) (nodeState, error) {
	m, err := loadState(ctx, o)
	if err != nil {
		return m, err
	}
	if m.instance.Kind != fleet.KindRedis {
		return m, fmt.Errorf("%s is a %s; the fence applies only to redis instances: a sentinel starts from its own file without waiting",
			m.instance.ID, m.instance.Kind)
	}
	return m, m.refuseUnmoved()
}

// refuseUnmoved rejects an adopted instance that has not moved, because its directory is still
// empty.
func (m nodeState) refuseUnmoved() error {
	var memory converge.Memory
	if m.instance.Adopted == nil {
		return nil
	}
	if _, err := m.store.Instance(m.instance.ID, &memory); err != nil || memory.Moved {
		return err
	}
	return fmt.Errorf("%s was adopted and has not moved here yet; a restart of its old unit moves it: systemctl restart %s",
		m.instance.ID, m.instance.Adopted.Unit)
}

// loadState is like read, but accepts any instance.
func loadState(ctx context.Context, o Options) (nodeState, error) {
	config, id := o.Config, o.Instance
	m := nodeState{config: config, find: o.FindEngine}
	if m.find == nil {
		m.find = engine.Find
	}
	key, err := keystore.Node(ctx, config.KeyFile, config.Node)
	if err != nil {
		return m, err
	}
	if m.store, err = state.OpenExisting(config.StateDir); errors.Is(err, fs.ErrNotExist) {
		return m, fmt.Errorf("%w: %w", errNoGoal, err)
	} else if err != nil {
		return m, err
	}
	m.store.Clock = o.Clock
	if err := m.readGoal(id); err != nil {
		return m, err
	}
	m.key = key
	_, err = m.readPasswords()
	return m, errors.Join(err, ctx.Err())
}

var errNoGoal = errors.New("this node has no goal on disk, so its peers are unknown; the agent fetches it from Consul: systemctl restart redfleet-agent")

func (m *nodeState) readGoal(id fleet.InstanceID) error {
	node, err := m.store.Node()
	if err != nil {
		return err
	}
	goal, found, err := m.store.Goal()
	switch {
	case err != nil:
		return fmt.Errorf("%w; the agent then fetches the goal from Consul again: systemctl restart redfleet-agent", err)
	case !found:
		return errNoGoal
	case goal.Node != m.config.Node:
		return fmt.Errorf("the goal on disk belongs to node %q, but this is node %q: the disk or the state directory %s comes from "+
			"another host; move the directory away and start redfleet-agent",
			goal.Node, m.config.Node, m.config.StateDir)
	case node.FleetID != "" && goal.FleetID != node.FleetID:
		return fmt.Errorf("the goal on disk belongs to fleet %s, but the node to fleet %s: the state directory %s mixes files of both; "+
			"restore the correct directory, or move it away and start redfleet-agent",
			goal.FleetID, node.FleetID, m.config.StateDir)
	}
	var ids []string
	for _, g := range goal.Instances {
		ids = append(ids, string(g.ID))
		if g.ID == id {
			m.instance = g
		}
	}
	ofUnit := "redis-" + strings.TrimSuffix(strings.TrimPrefix(string(id), "redfleet-redis@"), ".service")
	switch {
	case m.instance.ID == "" && slices.Contains(ids, ofUnit):
		return fmt.Errorf("%s is the name of the unit; the instance is %s", id, ofUnit)
	case m.instance.ID == "":
		return fmt.Errorf("no %s in goal %d of node %s, which has: %s; if the unit is left over from an earlier plan, remove it with systemctl disable",
			id, goal.Epoch, goal.Node, strings.Join(ids, " "))
	}
	m.goal = goal
	m.goal.Instances = []fleet.InstanceGoal{m.instance}
	return nil
}

// downSince returns when a fence first blocked the instance, across systemd's retries, or now if
// unknown.
func (m nodeState) downSince(id fleet.InstanceID) time.Time {
	since, err := m.store.DownFor(id)
	if err != nil {
		since = 0
	}
	return time.Now().Add(-since)
}

// applier returns an Applier that writes files but cannot start units.
func (m nodeState) applier(ctx context.Context, effects effect.Runner) (*apply.Applier, error) {
	set, err := templates.New(m.config.TemplatesDir)
	if err != nil {
		return nil, err
	}
	paths := map[string]string{fleet.EngineRedis: m.config.RedisServer, fleet.EngineValkey: m.config.ValkeyServer}
	found, err := engine.FindVersion(ctx, m.find, m.instance.EngineSpec(), m.config.EnginesDir, paths[m.instance.Engine])
	if err != nil {
		return nil, err
	}
	return &apply.Applier{
		Node: m.config.Node, DataDir: m.config.DataDir, Bind: m.config.Bind, Templates: set, Store: m.store,
		Engines: map[string]engine.Engine{m.instance.Engine: found}, Effects: effects,
		Hosts: []string{m.config.Address, m.config.AnnounceHostname}, UnitsFence: true,
		ModulesDir: m.config.ModulesDir,
	}, nil
}

// readPasswords reloads the secret from disk and reports whether it changed. A rotation can proceed
// while a server is held.
func (m *nodeState) readPasswords() (changed bool, err error) {
	p, err := m.store.Passwords(m.key, m.instance)
	if err != nil {
		return false, err
	}
	if p.Version == 0 {
		return false, fmt.Errorf("the password of group %s (version %d) is not on this disk; the agent fetches it from Consul: systemctl restart redfleet-agent",
			m.instance.Group, m.instance.SecretVersion)
	}
	changed = p.Changed != m.rotated.Changed
	m.password, m.rotated = p.Shown, apply.RotatedBy(p)
	m.issuer = m.issuer.Follow(p.Issuer)
	return changed, nil
}
