package boot

import (
	"cmp"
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
	"github.com/redfleet/redfleet/internal/escape"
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
	n, err := loadState(ctx, o)
	if err != nil {
		return n, err
	}
	return n, cmp.Or(n.refuseSentinel(), n.refuseUnmoved())
}

func (n nodeState) refuseSentinel() error {
	if n.instance.Kind == fleet.KindRedis {
		return nil
	}
	return fmt.Errorf("%s is a %s; the fence applies only to redis instances: a sentinel starts from its own file without waiting",
		n.instance.ID, n.instance.Kind)
}

// refuseUnmoved rejects an adopted instance that has not moved, because its directory is still
// empty.
func (n nodeState) refuseUnmoved() error {
	var memory converge.Memory
	if n.instance.Adopted == nil {
		return nil
	}
	if _, err := n.store.Instance(n.instance.ID, &memory); err != nil || memory.Moved {
		return err
	}
	return fmt.Errorf("%s was adopted and has not moved here yet; a restart of its old unit moves it: systemctl restart %s",
		n.instance.ID, escape.Shell(n.instance.Adopted.Unit))
}

// loadState is like read, but accepts any instance.
func loadState(ctx context.Context, o Options) (nodeState, error) {
	config, id := o.Config, o.Instance
	n := nodeState{config: config, find: o.FindEngine}
	if n.find == nil {
		n.find = engine.Find
	}
	key, err := keystore.Node(ctx, config.KeyFile, config.Node)
	if err != nil {
		return n, err
	}
	if n.store, err = state.OpenExisting(config.StateDir); errors.Is(err, fs.ErrNotExist) {
		return n, fmt.Errorf("%w: %w", errNoGoal, err)
	} else if err != nil {
		return n, err
	}
	n.store.Clock = o.Clock
	if err := n.readGoal(id); err != nil {
		return n, err
	}
	n.key = key
	_, err = n.readPasswords()
	return n, errors.Join(err, ctx.Err())
}

var errNoGoal = errors.New("this node has no goal on disk, so its peers are unknown; the agent fetches it from Consul: systemctl restart redfleet-agent")

func (n *nodeState) readGoal(id fleet.InstanceID) error {
	node, err := n.store.Node()
	if err != nil {
		return err
	}
	goal, found, err := n.store.Goal()
	switch {
	case err != nil:
		return fmt.Errorf("%w; the agent then fetches the goal from Consul again: systemctl restart redfleet-agent", err)
	case !found:
		return errNoGoal
	case goal.Node != n.config.Node:
		return fmt.Errorf("the goal on disk belongs to node %q, but this is node %q: the disk or the state directory %s comes from "+
			"another host; move the directory away and start redfleet-agent",
			goal.Node, n.config.Node, n.config.StateDir)
	case node.FleetID != "" && goal.FleetID != node.FleetID:
		return fmt.Errorf("the goal on disk belongs to fleet %s, but the node to fleet %s: the state directory %s mixes files of both; "+
			"restore the correct directory, or move it away and start redfleet-agent",
			goal.FleetID, node.FleetID, n.config.StateDir)
	}
	var ids []string
	for _, g := range goal.Instances {
		ids = append(ids, string(g.ID))
		if g.ID == id {
			n.instance = g
		}
	}
	ofUnit := "redis-" + strings.TrimSuffix(strings.TrimPrefix(string(id), "redfleet-redis@"), ".service")
	switch {
	case n.instance.ID == "" && slices.Contains(ids, ofUnit):
		return fmt.Errorf("%s is the name of the unit; the instance is %s", id, ofUnit)
	case n.instance.ID == "":
		return fmt.Errorf("no %s in goal %d of node %s, which has: %s; if the unit is left over from an earlier plan, remove it with systemctl disable",
			id, goal.Epoch, goal.Node, strings.Join(ids, " "))
	}
	n.goal = goal
	n.goal.Instances = []fleet.InstanceGoal{n.instance}
	return nil
}

// downSince returns when a fence first blocked the instance, across systemd's retries, or now if
// unknown.
func (n nodeState) downSince(id fleet.InstanceID) time.Time {
	since, err := n.store.DownFor(id)
	if err != nil {
		since = 0
	}
	return time.Now().Add(-since)
}

// applier returns an Applier that writes files but cannot start units.
func (n nodeState) applier(ctx context.Context, effects effect.Runner) (*apply.Applier, error) {
	set, err := templates.New(n.config.TemplatesDir)
	if err != nil {
		return nil, err
	}
	want, paths := n.instance.EngineSpec(), n.config.EnginePaths()
	found, err := engine.FindVersion(ctx, n.find, want, paths.EnginesDir, paths.Server(want.Name))
	if err != nil {
		return nil, err
	}
	return &apply.Applier{
		Node: n.config.Node, DataDir: n.config.DataDir, Bind: n.config.Bind, Templates: set, Store: n.store,
		Engines: map[string]engine.Engine{n.instance.Engine: found}, Effects: effects,
		Hosts: []string{n.config.Address, n.config.AnnounceHostname}, UnitsFence: true,
		ModulesDir: n.config.ModulesDir,
	}, nil
}

// readPasswords reloads the secret from disk and reports whether it changed. A rotation can proceed
// while a server is held.
func (n *nodeState) readPasswords() (changed bool, err error) {
	p, err := n.store.Passwords(n.key, n.instance)
	if err != nil {
		return false, err
	}
	if p.Version == 0 {
		return false, fmt.Errorf("the password of group %s (version %d) is not on this disk; the agent fetches it from Consul: systemctl restart redfleet-agent",
			n.instance.Group, n.instance.SecretVersion)
	}
	changed = p.Changed != n.rotated.Changed
	n.password, n.rotated = p.Shown, apply.RotatedBy(p)
	n.issuer = n.issuer.Follow(p.Issuer)
	return changed, nil
}
