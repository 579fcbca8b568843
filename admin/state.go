package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// MaxQueries limits the agents or servers that a command queries at a time.
const MaxQueries = 256

// State is a snapshot of a fleet with its groups' health.
type State struct {
	Name    string
	Records fleet.State
	Groups  []fleet.Assessment
}

// NewState assesses the groups in state.
func NewState(name string, state fleet.State) State {
	return State{Name: name, Records: state, Groups: assess.Fleet(state)}
}

// Load reads the whole fleet, retrying while Consul has no leader. It never writes (hazard K6).
func (s *Session) Load(ctx context.Context) (out State, err error) {
	err = s.WithRetry(ctx, func(ctx context.Context) (err error) {
		out, err = s.LoadOnce(ctx)
		return err
	})
	return out, err
}

// LoadGroup is like Load, but fails if group is set and does not exist. A token scoped to that
// group is sufficient.
func (s *Session) LoadGroup(ctx context.Context, group string) (State, error) {
	s.Group = group
	state, err := s.Load(ctx)
	if err != nil || group == "" {
		return state, err
	}
	return state, state.CheckGroup(group)
}

// LoadOnce is like Load, but does not retry.
func (s *Session) LoadOnce(ctx context.Context) (State, error) {
	if err := s.Connect(); err != nil {
		return State{}, err
	}
	state, err := s.ReadRecords(ctx, func() (fleet.State, error) { return records.LoadState(ctx, s.Consul, s.Fleet, time.Now(), true) })
	return NewState(s.Fleet, state), err
}

// CheckGroup returns a usage error if the fleet has no such group.
func (s State) CheckGroup(name string) error {
	var known []string
	for _, a := range s.Groups {
		if a.Name == name {
			return nil
		}
		known = append(known, a.Name)
	}
	return Usagef("fleet %q has no group %q%s", s.Name, name, DidYouMean(name, known))
}

// RequireSupportedDaemons names the running daemons that this version cannot work with. state must hold the whole fleet.
func RequireSupportedDaemons(state fleet.State) error {
	if older := state.UnsupportedDaemons(); len(older) > 0 {
		return fmt.Errorf("these daemons are older than 0.6.0: %s; upgrade the fleet to 0.6.0 first, and then to this version",
			strings.Join(older, ", "))
	}
	return nil
}

// WithProxies adds proxy health. Only read-only commands use it, so a proxy never blocks a change.
func (s State) WithProxies() State {
	s.Groups = fleetstatus.WithProxies(s.Records, s.Groups)
	return s
}

// Only limits the assessments and requests to group, unless it is empty.
func (s State) Only(group string) State {
	if group == "" {
		return s
	}
	s.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(a fleet.Assessment) bool { return a.Name != group })
	s.Records.Operations = maps.Clone(s.Records.Operations)
	maps.DeleteFunc(s.Records.Operations, func(_ string, op fleet.Operation) bool {
		return !slices.Contains(op.Groups, group) && op.Into != group
	})
	return s
}

// IsCluster reports whether the spec has a cluster of that name.
func (s State) IsCluster(group string) bool {
	if s.Records.Spec == nil {
		return false
	}
	g, _ := s.Records.Spec.Spec.Group(group)
	return g.Topology == fleet.Cluster
}

// Service returns a group's Consul service name.
func (s State) Service(group string) string {
	if spec := s.Records.Parts().Of(group).Spec; spec != nil && len(spec.Spec.Groups) > 0 {
		return spec.Spec.Groups[0].Service
	}
	return s.Name + "-" + group // the group is being removed
}

// LiveGroup is a serving group, for commands that connect to its servers directly.
type LiveGroup struct {
	State
	Spec    fleet.GroupSpec
	Record  fleet.Group
	Key     secret.Key
	Servers shards.Servers
}

// OpenGroup loads a serving group. It needs the fleet key and read access to the group's secret.
func (s *Session) OpenGroup(ctx context.Context, group string) (g LiveGroup, err error) {
	if g.State, err = s.LoadGroup(ctx, group); err != nil {
		return g, err
	}
	state := g.Records
	if g.Key, err = s.SealingKey(ctx, state); err != nil {
		return g, err
	}
	g.Record = state.Groups[group]
	if g.Record.Phase != fleet.PhaseServing || state.Spec == nil {
		return g, fmt.Errorf("group %q is not serving yet; see: redfleet status %s", group, group)
	}
	spec := state.Spec.Spec.WithDefaults()
	g.Spec, _ = spec.Group(group)
	g.Servers, err = s.GroupServers(ctx, state, g.Key, group)
	g.Servers.ChosenLimit = s.chosenLimit(state, g.Spec)
	return g, err
}

// GroupServers returns the connection details for a serving group.
func (s *Session) GroupServers(ctx context.Context, state fleet.State, key secret.Key, group string) (shards.Servers, error) {
	sec, found, err := s.ReadSecret(ctx, group)
	if err == nil && !found {
		err = fmt.Errorf("group %q has no password in Consul; see: redfleet status %s", group, group)
	}
	if err != nil {
		return shards.Servers{}, err
	}
	return shards.Open(state, key, sec, redis.Network{Dialer: s.Dialer})
}

// ReadSecret reads a group's encrypted secret.
func (s *Session) ReadSecret(ctx context.Context, group string) (rec fleet.Secret, found bool, _ error) {
	if err := s.Connect(); err != nil {
		return rec, false, err
	}
	at := fleet.KeysOf(s.Fleet).Secret(group)
	var entry consul.Entry
	err := s.WithRetry(ctx, func(ctx context.Context) (err error) {
		entry, found, err = s.Consul.Get(ctx, at)
		return err
	})
	if err != nil {
		return rec, false, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	if found {
		rec, err = records.Decode[fleet.Secret](at, entry.Value)
	}
	return rec, found, err
}

// SealingKey loads the key for encryption. It rejects another fleet's key, which this fleet's nodes
// would lack, unless the control record shows that this fleet uses it too.
func (s *Session) SealingKey(ctx context.Context, now fleet.State) (secret.Key, error) {
	key, err := s.Target.FleetKey(ctx)
	if now.Control != nil { // during a key rotation, the file holds two keys
		key = key.For(now.Control.Recipient)
	}
	if err != nil || key.Fleet() == "" || key.Fleet() == s.Fleet {
		return key, err
	}
	if now.Control != nil && now.Control.Recipient == key.Recipient() {
		return key, nil
	}
	return secret.Key{}, fmt.Errorf("the key belongs to fleet %q, not %q: pass the right key with --key, "+
		"or correct the fleet name", key.Fleet(), s.Fleet)
}

// RecordEvent records a change to a group's data as an event, and so in the audit log, even if ctx is
// canceled.
func (s *Session) RecordEvent(ctx context.Context, group, what, why string) error {
	s.AuditGroup(group)
	return s.writeEvent(ctx, fleet.Event{At: time.Now(), Group: group, What: what, Why: why})
}

func (s *Session) writeEvent(ctx context.Context, e fleet.Event) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := s.Connect(); err != nil {
		return err
	}
	e.Who = s.Caller.Name
	event, err := records.Encode(e)
	if err == nil {
		_, err = s.Consul.Txn(ctx, consul.Create(fleet.KeysOf(s.Fleet).Event(ulid.Make().String()), event))
	}
	return err
}

// BeginCopy records a restore or import as an operation, and renews the record until end is called
// with the result and whether the group may have changed. Failing to write the record is only a warning, because
// the copy may be repairing an outage.
func (s *Session) BeginCopy(ctx context.Context, kind fleet.OperationKind, group string) (end func(failure error, changed bool), _ error) {
	now, err := s.LoadGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	op, err := datacopy.New(now.Records, s.NewOperation(kind, nil), group)
	if err != nil {
		return nil, err
	}
	s.AuditGroup(group) // the operation lists no groups
	write := func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), datacopy.RenewEvery/2)
		defer cancel()
		value, err := records.Encode(op)
		if err == nil {
			_, err = s.Consul.Txn(ctx, consul.Set(fleet.KeysOf(s.Fleet).Operation(op.ID), value))
		}
		return err
	}
	if err := write(); err != nil {
		s.UI.Progress("warning: other operations will not wait for this " + string(kind) + ": " + err.Error())
	}
	ended := make(chan struct{})
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(datacopy.RenewEvery):
				op.Renewals++
				_ = write() // the next renewal may succeed
			}
		}
	})
	return func(failure error, changed bool) {
		close(ended)
		renewing.Wait()
		op.Phase, op.Since, op.Outcome = fleet.OperationDone, time.Now(), "the command completed"
		if failure != nil {
			op.Refused, op.Outcome = true, "the command failed or was interrupted; see its output"
		}
		if failure != nil && changed {
			op.Result = []byte(fleetstatus.PartialData)
		}
		if write() == nil { // even if ctx is done
			_ = s.writeEvent(ctx, kinds.All().Summary(op)) // the command's own output has the result
			return
		}
		if err := s.WithRetry(ctx, func(context.Context) error { return write() }); err != nil {
			s.UI.Progress(fmt.Sprintf("warning: cannot record the result of this %s, so redfleet status may show it as "+
				"interrupted; to dismiss that, run redfleet operations abort %s: %v", kind, op.ID, err))
		}
	}, nil
}

// OpenClusterJobs returns a runner for jobs on a cluster's servers. It needs the fleet key.
func (s *Session) OpenClusterJobs(ctx context.Context, now fleet.State, group string) (*clusterjobs.Runner, error) {
	key, err := s.Target.FleetKey(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := s.GroupServers(ctx, now, key, group)
	if err != nil {
		return nil, err
	}
	password, err := secret.NewPassword(servers.Password)
	if err != nil {
		return nil, err
	}
	layout := now.Cluster(group)
	if layout == nil {
		return nil, errors.New("the addresses of the instances are not known yet")
	}
	return clusterjobs.Open(clusterjobs.Options{Layout: layout, Password: password, Network: servers.Network,
		HasModules: clusterjobs.HasModules(now, group)}), nil
}

// SpecOf returns the spec of the named fleet, or an error that says why there is none.
func SpecOf(name string, state fleet.State) (*fleet.Spec, error) {
	if state.Spec != nil {
		return &state.Spec.Spec, nil
	}
	if halt := fleetstatus.WhyHalted(state); halt != "" {
		return nil, errors.New(halt)
	}
	return nil, fmt.Errorf("fleet %q has no spec in Consul; create one with: redfleet apply FILE", name)
}
