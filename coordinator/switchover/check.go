package switchover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Finding is the result of Runner.Check.
type Finding struct {
	Target switchover.Target
	switchover.Decision
	password secret.Password
	via      redis.Network
	// slow is set if the master is slow to answer.
	slow bool
	// reason and requester describe the request, for its event.
	reason, requester string
}

// Access returns the password and the network with which the group was queried.
func (f Finding) Access() (secret.Password, redis.Network) { return f.password, f.via }

// Check queries the group and evaluates the preconditions. It changes nothing.
func (r Runner) Check(ctx context.Context, op fleet.Operation) (Finding, error) {
	group := op.Groups[0]
	state, err := records.LoadState(ctx, r.Client, r.Fleet, time.Now(), false)
	if err == nil {
		state, err = records.WithServiceOf(ctx, r.Client, r.Fleet, group, state)
	}
	if err != nil {
		return Finding{}, err
	}
	if halt := fleetstatus.WhyHalted(state); state.Control == nil && halt != "" {
		return Finding{}, fmt.Errorf("%w: %s", ErrRefused, halt)
	}
	if why := state.Dormant(group); why != "" {
		return Finding{}, fmt.Errorf("%w: %s", ErrRefused, why)
	}
	if r.Fault.Shard != 0 {
		return r.checkShard(ctx, op, state)
	}
	t, found := switchover.TargetOf(state, r.Fleet, group)
	if !found {
		return Finding{}, fmt.Errorf("%w: group %q cannot fail over because it has no sentinels or no running server yet; see: redfleet status", ErrRefused, group)
	}
	t.Crash, t.Full = r.Fault.Crash, len(assess.FullMasters(state, group)) > 0
	password, via, err := r.loadCredentials(ctx, state, group)
	if err != nil {
		return Finding{}, err
	}
	facts := readiness(state, t)
	facts.Sentinels = querySentinels(ctx, via, t, password, true)
	claim, _, err := r.Client.Get(ctx, fleet.KeysOf(r.Fleet).Claim(group))
	if err != nil {
		return Finding{}, err
	}
	if claim.Session != "" {
		facts.Claim = "an agent detected a master crash and holds the failover claim for the group"
	}
	force, slow := op.Force, false
	if !t.Crash {
		force = Tolerated(state, group, force)
		slow = allowForSlowMaster(state, t, facts.Sentinels)
	}
	if slow {
		force = slices.Concat(force, assess.ChecksOfSlowServer())
	}
	judgement := switchover.Check(t, facts, force)
	f := Finding{Target: t, Decision: judgement, password: password, via: via, slow: slow}
	f.reason, f.requester = state.SwitchoverReason(op)
	return f, nil
}

// readiness returns the group's health, and the operations that are in the way.
func readiness(state fleet.State, t switchover.Target) switchover.Readiness {
	facts := switchover.Readiness{Verdict: fleetstatus.New(state, assess.Fleet(state), t.Group)}
	for _, op := range switchover.BlockingOperations(t, operation.Open(state)) {
		facts.OpenOperations = append(facts.OpenOperations, kinds.All().DescribeProgress(op))
	}
	return facts
}

// Tolerated returns the checks that a switchover ignores: the forced ones, and drift during a
// rollout, which may be waiting for an operation that needs the switchover.
func Tolerated(state fleet.State, group string, forced []string) []string {
	if state.InRollout(group) {
		return append(slices.Clip(forced), assess.CheckDrift)
	}
	return forced
}

// Refused returns an ErrRefused that lists the failed preconditions, or nil.
func (f Finding) Refused() error {
	var lines []string
	advice := "fix these problems, or override each with --force NAME"
	for _, r := range f.Decision.Refused() {
		lines = append(lines, r.Name+": "+r.Why)
		if !switchover.Forceable(r.Name) {
			advice = "--force cannot override " + r.Name + "; see: redfleet status " + f.Target.Group
		}
	}
	if lines == nil {
		return nil
	}
	return fmt.Errorf("%w: group %q is not ready:\n  %s\n%s", ErrRefused, f.Target.Group, strings.Join(lines, "\n  "), advice)
}

// Elsewhere returns ErrElsewhere if from is set and is not the master's node.
func (f Finding) Elsewhere(from string) error {
	if from == "" || f.Master.Node == from {
		return nil
	}
	return fmt.Errorf("%w: %w: the master of group %q is on %s, not %s", ErrRefused, ErrElsewhere, f.Target.Group, f.Master.Node, from)
}

// Change returns the fields of a result that are known before the master moves.
func (f Finding) Change(at time.Time) switchover.Move {
	change := switchover.Move{Fleet: f.Target.Fleet, Group: f.Target.Group, Shard: f.Target.Shard.Number,
		MasterBefore: f.Master.Node, At: at.UTC().Round(time.Second), Forced: []string{}}
	for _, r := range f.Refusals {
		if r.Forced {
			change.Forced = append(change.Forced, r.Name)
		}
	}
	return change
}

// Unchanged returns the result of a switchover that is not needed.
func (f Finding) Unchanged() switchover.Result {
	result := switchover.Result{Move: f.Change(time.Now()), Whole: true, Warnings: []string{}}
	result.MasterAfter = result.MasterBefore
	return result
}

// Nodes returns the nodes of the group's servers.
func (f Finding) Nodes() []string { return fleet.NodesOf(f.Target.Servers) }

// querySentinels queries the group's sentinels concurrently.
func querySentinels(ctx context.Context, via redis.Network, t switchover.Target, password secret.Password, quorum bool) []switchover.Sentinel {
	out := make([]switchover.Sentinel, len(t.Sentinels))
	var all sync.WaitGroup
	for i, m := range t.Sentinels {
		all.Go(func() {
			c := DialSentinel(via, t, m.Addr, password)
			defer func() { _ = c.Close() }()
			v, err := c.Observe(ctx, t.MasterName, quorum)
			out[i] = redis.SentinelView(m, v, err)
			out[i].Flags = health.MasterFlags(out[i].Flags, t.Full)
		})
	}
	all.Wait()
	return out
}

// loadSecret reads the group's encrypted secret.
func (r Runner) loadSecret(ctx context.Context, group string) (fleet.Secret, error) {
	at := fleet.KeysOf(r.Fleet).Secret(group)
	entry, found, err := r.Client.Get(ctx, at)
	if err != nil {
		return fleet.Secret{}, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	if !found {
		return fleet.Secret{}, fmt.Errorf("%w: group %q has no password yet; see: redfleet status", ErrRefused, group)
	}
	return records.Decode[fleet.Secret](at, entry.Value)
}

// loadCredentials decrypts the group's secret and returns its password and connection settings.
func (r Runner) loadCredentials(ctx context.Context, state fleet.State, group string) (password secret.Password, via redis.Network, _ error) {
	rec, err := r.loadSecret(ctx, group)
	if err != nil {
		return password, via, err
	}
	password, err = r.Key.Decrypt(rec.Sealed, rec.Recipient)
	if err != nil {
		return password, via, fmt.Errorf("decrypting the password of group %q: %w", group, err)
	}
	issuer, err := pki.DecryptIssuer(r.Key, rec)
	return password, r.Network.Over(state.TLSMode(group), issuer.ClientConfig()).For(fleet.ForRedfleet, rec.OwnUsers()), err
}
