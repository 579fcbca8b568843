package sim

import (
	"errors"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

// action is one row or column of the overlap table.
type action struct {
	name string
	// kind represents the action in the schedule.
	kind Kind
	// only limits the action to one topology.
	only fleet.Topology
	// spares is the number of unused nodes needed.
	spares int
	// prepare is completed before the cell begins.
	prepare func(*World) command
	// ask returns the command with its arguments fixed, so that a retry requests the same change.
	ask func(*World) command
	// midway is the phase to interrupt, by default the first.
	midway fleet.OperationPhase
	// halt injects a failure that halts the operation.
	halt func(*World, fleet.Operation)
	// copies marks operations run by the CLI. They cannot be paused, and halt if the CLI is killed.
	copies bool
	// interrupts marks interruptions, which appear only as columns.
	interrupts bool
	// needsMove marks operations that must be refused until an adopted group has moved to redfleet's units.
	needsMove bool
	// createsGroup marks the adoption, which appears only as a row: no other operation can precede it.
	createsGroup bool
	// excludes gives the reason for each column that the action's rows omit.
	excludes map[string]string
}

// The actions that the script of a cell treats specially.
const (
	adoptAction     = "adopt"
	drainAction     = "drain"
	failoverAction  = "failover"
	upgradeAction   = "upgrade"
	rotateKeyAction = "rotate-key"
	removeAction    = "remove-group"
	deadNodeAction  = "replace-dead-node"
	olderSnapshot   = "consul-restored-to-before"
	midwaySnapshot  = "consul-restored-to-midway"
	recoverAction   = "recover"
	throttledKeysPS = 10
)

func actions() []action {
	return []action{
		{name: "settings", ask: raise("timeout")},
		{name: "rollout", kind: RollOut, ask: raise(restartDirective), midway: fleet.OperationSoak, halt: killCanary, needsMove: true},
		{name: upgradeAction, kind: RollOut, ask: upgradeEngine, midway: fleet.OperationSoak, halt: killCanary, needsMove: true},
		{name: failoverAction, ask: switchOver},
		{name: drainAction, kind: DrainNode, ask: drainMaster, needsMove: true},
		{name: "add-replica", kind: ReplaceNode, only: fleet.Sentinel, spares: 1, ask: addReplica, halt: haltRecord, needsMove: true},
		{name: "replace-node", kind: ReplaceNode, spares: 1, ask: replaceNode, needsMove: true},
		{name: "scale-out", kind: ScaleCluster, only: fleet.Cluster, spares: 1, ask: scaleBy(1), midway: fleet.OperationMoving, halt: haltRecord},
		{name: "scale-in", kind: ScaleCluster, only: fleet.Cluster, spares: 1, prepare: scaleBy(1), ask: scaleBy(-1), midway: fleet.OperationMoving, halt: haltRecord},
		{name: "reshard", only: fleet.Cluster, ask: moveSlots, halt: haltRecord},
		{name: "rotate-password", kind: RotatePassword, ask: fixed(Event{Kind: RotatePassword, Other: "5s"}), needsMove: true},
		{name: "users", kind: ChangeUsers, ask: addUser, needsMove: true},
		{name: "rotate-user", kind: RotateUser, prepare: fixed(Event{Kind: ChangeUsers}), ask: fixed(Event{Kind: RotateUser, Other: "5s"})},
		{name: "tls", kind: ChangeTLS, ask: toggleTLS, needsMove: true},
		{name: "new-issuer", kind: RotateIssuer, prepare: fixed(Event{Kind: ChangeTLS}), ask: fixed(Event{Kind: RotateIssuer, Other: "5s"})},
		{name: rotateKeyAction, kind: RotatePassword, ask: rotateFleetKey},
		{name: "restore", ask: copyInto(fleet.OperationRestore), copies: true, halt: killCopy},
		{name: "import", ask: copyInto(fleet.OperationImport), copies: true, halt: killCopy},
		{name: removeAction, ask: removeGroup, needsMove: true},
		{name: adoptAction, kind: AdoptGroup, only: fleet.Sentinel, ask: adoptGroup, createsGroup: true, excludes: map[string]string{
			"rotate-user": "a group can have users only after that move",
			"new-issuer":  "a group can have TLS only after that move",
		}},
		{name: deadNodeAction, kind: ReplaceNode, spares: 1, ask: replaceDeadNode, interrupts: true, needsMove: true},
		{name: olderSnapshot, kind: Rollback, interrupts: true},
		{name: midwaySnapshot, kind: Rollback, interrupts: true},
		{name: recoverAction, kind: LoseConsul, interrupts: true},
	}
}

func actionNamed(name string) action {
	all := actions()
	return all[slices.IndexFunc(all, func(a action) bool { return a.name == name })]
}

// mainSpec returns the stored spec of group main.
func (w *World) mainSpec() (g fleet.GroupSpec) {
	if now, _ := w.records(); now.Spec != nil {
		g, _ = now.Spec.Spec.Group("main")
	}
	return g
}

// unusedNode reserves a node that has never been a member.
func (w *World) unusedNode() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sparesUsed++
	return "n" + strconv.Itoa(nodeCount+w.sparesUsed)
}

func adoptGroup(w *World) command { return requestFunc(w.adoption).command() }

// raise increases a numeric directive.
func raise(directive string) func(*World) command {
	return func(w *World) command {
		value, _ := strconv.Atoi(w.mainSpec().Config.Value(directive))
		return w.applyEdit(func(g *fleet.GroupSpec) { g.Config[directive] = []string{strconv.Itoa(value + 300)} })
	}
}

// requestOnly returns a command that leaves the spec unchanged.
func requestOnly(kind fleet.OperationKind, fill func(fleet.State, *fleet.Operation) error) command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		if _, known := now.Spec.Spec.Group("main"); !known {
			return nil, nil, errors.New("the spec has no group main")
		}
		op := create(kind, []string{"main"})
		err := fill(now, &op)
		return []fleet.Operation{op}, nil, err
	}
}

func switchOver(w *World) command {
	if w.schedule.Cluster > 0 {
		return requestOnly(fleet.OperationShardFailover, func(_ fleet.State, op *fleet.Operation) error {
			op.Cluster.Shards = []int{1}
			return nil
		})
	}
	return requestOnly(fleet.OperationFailover, func(_ fleet.State, op *fleet.Operation) error {
		op.Node, op.Within = w.checker.masterNode(), fleet.Duration(30*time.Second)
		return nil
	})
}

func drainMaster(w *World) command {
	if w.schedule.Cluster > 0 {
		return drainCommand(fleet.OperationDrain, "n1")
	}
	return drainCommand(fleet.OperationDrain, w.checker.masterNode())
}

func addReplica(w *World) command {
	node := w.unusedNode()
	return w.applyEdit(func(g *fleet.GroupSpec) {
		g.Nodes, g.Sentinel.Nodes, g.Sentinel.Quorum = including(g.Nodes, node), including(g.Sentinel.Nodes, node), 0
	})
}

func including(nodes []string, node string) []string {
	if slices.Contains(nodes, node) {
		return nodes
	}
	return append(nodes, node)
}

// lastReplica returns the last initial node that is still in the spec and, outside a cluster, is
// not the master.
func (w *World) lastReplica() string {
	for _, n := range slices.Backward(w.nodes[:nodeCount]) {
		if slices.Contains(w.mainSpec().Nodes, n.name) && (w.schedule.Cluster > 0 || !w.isMaster(n)) {
			return n.name
		}
	}
	return "n1"
}

func replaceNode(w *World) command { return w.replaceCommand(w.lastReplica(), w.unusedNode()) }

// replaceDeadNode powers off a node permanently, waits for detection, and returns the command to
// replace it.
func replaceDeadNode(w *World) command {
	name := w.lastReplica()
	w.pollCopies()
	dead := w.nodeOf(Event{Target: name}, nil)
	w.powerOff(dead)
	pause(w.checker.ctx, checksFailWithin)
	w.consul.server.FailChecksOf(dead.host)
	pause(w.checker.ctx, 9*time.Second)
	return w.replaceCommand(name, w.unusedNode())
}

// replaceCommand is `redfleet node remove --failover --replace-with`.
func (w *World) replaceCommand(node, with string) command {
	return func(now fleet.State, create spec.NewRequest) (requests []fleet.Operation, _ *fleet.SpecRecord, _ error) {
		if g, _ := now.Spec.Spec.Group("main"); w.schedule.Cluster == 0 && slices.Contains(g.Nodes, with) && !slices.Contains(g.Nodes, node) {
			return nil, nil, errUnchanged
		}
		if err := spec.Queued(now); err != nil {
			return nil, nil, err
		}
		if w.schedule.Cluster > 0 {
			return scaleCommand(func(g *fleet.GroupSpec) {
				g.Nodes = including(slices.DeleteFunc(g.Nodes, func(n string) bool { return n == node }), with)
			})(now, create)
		}
		p := replace.Replace(now, node, with)
		if err := errors.Join(refusal(p.Refused), spec.Reshaping(now, p)); err != nil {
			return nil, nil, err
		}
		for _, group := range p.Moves {
			op := create(fleet.OperationFailover, []string{group})
			op.Node, op.Within = node, fleet.Duration(30*time.Second)
			requests = append(requests, op)
		}
		rec := replace.NewSpec(*now.Spec, p)
		return withPreviousSpec(now, rec, append(requests, replace.New(create("", nil).ID, operatorName, time.Now(), p))...), &rec, nil
	}
}

// scaleBy adds a shard and a node, or removes a shard.
func scaleBy(shards int) func(*World) command {
	return func(w *World) command {
		want, node := w.mainSpec().Shards+shards, ""
		if shards > 0 {
			node = w.unusedNode()
		}
		return scaleCommand(func(g *fleet.GroupSpec) {
			if g.Shards = want; node != "" {
				g.Nodes = including(g.Nodes, node)
			}
		})
	}
}

// scaleCommand models `redfleet cluster scale`, throttled to prolong the migration.
func scaleCommand(edit func(*fleet.GroupSpec)) command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		rec := *now.Spec
		if rec.Spec.Groups = slices.Clone(rec.Spec.Groups); len(rec.Spec.Groups) == 0 {
			return nil, nil, errors.New("the spec has no group main")
		}
		g := &rec.Spec.Groups[0]
		g.Nodes = slices.Clone(g.Nodes)
		edit(g)
		p := scaling.Scale(now, *g)
		if len(p.Refused) == 0 && !p.Changes() && g.SameSize(now.Spec.Spec.Groups[0]) {
			return nil, nil, errUnchanged
		}
		op := create(fleet.OperationScale, []string{"main"})
		op.Cluster.KeysPerSecond = throttledKeysPS
		return withPreviousSpec(now, rec, op), &rec, refusal(p.Refused)
	}
}

// moveSlots is `redfleet cluster move` of 4,000 slots to the third shard, or of the same ones back.
func moveSlots(w *World) command {
	slots, _ := fleet.ParseSlots("1400-5399")
	to := 3
	if slices.ContainsFunc(w.requests(), func(op fleet.Operation) bool { return op.Kind == fleet.OperationReshard }) {
		to = 1
	}
	return requestOnly(fleet.OperationReshard, func(now fleet.State, op *fleet.Operation) error {
		p := scaling.Reshard(now, "main", func(o scaling.Owners) []fleet.SlotMove { return o.To(to, slots) })
		op.Cluster.Moves, op.Cluster.KeysPerSecond = p.Moves, throttledKeysPS/5
		if err := errors.Join(admin.MovingSlots(now, "main"), refusal(p.Refused)); err != nil || len(p.Moves) > 0 {
			return err
		}
		return errUnchanged
	})
}

// fixed is a change of passwords, users or TLS whose arguments do not depend on the state of the group.
func fixed(e Event) func(*World) command {
	return func(w *World) command { return w.securityCommand(e) }
}

// rotateFleetKey is `redfleet key rotate`, with both keys installed on every node.
func rotateFleetKey(w *World) command {
	return requestOnly(fleet.OperationRekey, func(now fleet.State, op *fleet.Operation) error {
		op.Rotation.Recipient = w.key.Newest()
		if why := rotation.Lacking(now, w.key.Newest(), nil); why != "" {
			return errors.New(why)
		}
		return nil
	})
}

func addUser(w *World) command {
	return w.changeUsers(Event{Target: strconv.Itoa(len(w.mainSpec().Users) + 1)})
}

func toggleTLS(w *World) command {
	if w.mainSpec().TLS == fleet.TLSOn {
		return w.changeTLS(Event{Target: string(fleet.TLSOff)})
	}
	return w.changeTLS(Event{})
}

func removeGroup(*World) command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		rec := removal.WithoutGroup(*now.Spec, "main")
		return withPreviousSpec(now, rec, create(fleet.OperationRemove, []string{"main"})), &rec, refusal(removal.RemoveGroup(now, "main").Refused)
	}
}

// killCanary kills the first restarted server of a rollout while it soaks.
func killCanary(w *World, op fleet.Operation) {
	if p := w.systemd[w.nodeOf(Event{Target: op.Canary.Node}, nil).host].find("redis-main"); p != nil {
		p.Signal(syscall.SIGKILL)
	}
}

// haltRecord halts an operation directly, simulating a failure that the models lack, such as an
// oversized key.
func haltRecord(w *World, op fleet.Operation) {
	w.retryCommand(Event{Kind: PauseOperation, For: 5 * time.Second}, func(now fleet.State, _ string) (fleet.Operation, *fleet.SpecRecord, error) {
		s, _ := operation.Halt(now.Operations[op.ID], "a simulated failure")
		return s.Operations[0], nil, nil
	})
}
