package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Operator commands on groups.
const (
	// ChangeSettings changes the timeout directive of group main.
	ChangeSettings Kind = "change-settings"
	// RemoveGroup removes the group "more".
	RemoveGroup Kind = "remove-group"
	// RemakeGroup applies the group "more" with a nonexistent node, then corrects it.
	RemakeGroup Kind = "remake-group"
)

func groupKinds() []Kind { return []Kind{ChangeSettings, RemoveGroup, RemakeGroup} }

const changedTimeout = "300"

// addGroupCommands adds a group command to some schedules. It skips schedules that reapply or lose the spec,
// because the operator knows only the initial one.
func (s *Schedule) addGroupCommands() {
	r := seededRand(s.Seed).source("groups")
	if r.IntN(3) != 0 || slices.ContainsFunc(s.Events, func(e Event) bool {
		return slices.Contains([]Kind{ApplyMore, ApplyAgain, Rollback, LoseConsul, Duplicate}, e.Kind)
	}) {
		return
	}
	e := Event{At: 6*time.Second + random(r, 12*time.Second), Kind: groupKinds()[r.IntN(3)], For: 10 * time.Second}
	if s.operated() { // the second group's membership is not tracked
		e.Kind = ChangeSettings
	}
	if e.Kind == RemoveGroup {
		s.Events = append(s.Events, Event{At: 2*time.Second + random(r, 4*time.Second), Kind: ApplyMore})
	}
	labels := []effect.Label{coordinator.LabelRequest, apply.LabelSettings, apply.LabelRetire, apply.LabelRelease}
	cut := Event{Label: labels[r.IntN(len(labels))], Point: []effect.Point{effect.Before, effect.After}[r.IntN(2)], Nth: 1 + r.IntN(3), Kind: KillSelf, Target: "self"}
	s.Events = append(s.Events, e, cut)
}

// changeGroup submits the event's command, retrying for up to e.For.
func (w *World) changeGroup(e Event) {
	more := specOf(w.schedule, true).Groups[1]
	group, edit := "more", func(rec *fleet.SpecRecord) { *rec = operation.Without(*rec, "more") }
	asked := operation.New("", operatorName, time.Now(), fleet.OperationKind(e.Kind), nil)
	switch e.Kind {
	case ChangeSettings:
		if w.schedule.has(RollOut) { // let apply choose the operation
			w.retryUntilAccepted(e, w.applyEdit(func(g *fleet.GroupSpec) { g.Config["timeout"] = []string{changedTimeout} }))
			return
		}
		group, edit = "main", func(rec *fleet.SpecRecord) { rec.Spec.Groups[0].Config["timeout"] = []string{changedTimeout} }
	case RemakeGroup:
		stuck := more
		stuck.Nodes = []string{"n1", "n2", "nowhere"}
		if err := w.editSpec(func(rec *fleet.SpecRecord) { rec.Spec.Groups = append(rec.Spec.Groups, stuck) }); err != nil {
			w.trace(operatorName, "%s: %v", e, err) // a later fault of the schedule may have emptied Consul
			return
		}
		edit = func(rec *fleet.SpecRecord) { rec.Spec.Groups[1] = more }
	}
	for until := w.now() + e.For; w.now() < until && w.checker.ctx.Err() == nil; {
		pause(w.checker.ctx, time.Second)
		var rec fleet.Group
		if read(w, keys.Group(group), &rec); group == "main" && rec.Phase != fleet.PhaseServing {
			continue
		}
		asked.At, asked.Groups = time.Now(), []string{group}
		if err := w.editSpec(edit, asked); err != nil {
			w.trace(operatorName, "%s: %v", e, err)
			continue
		}
		w.cover.fault(e.Kind)
		w.trace("fault", "%s", e)
		return
	}
}

// editSpec writes the edited spec and its operations in one transaction, as the CLI does.
func (w *World) editSpec(edit func(*fleet.SpecRecord), requests ...fleet.Operation) error {
	ctx, cancel := context.WithTimeout(w.checker.ctx, 10*time.Second)
	defer cancel()
	p, client, err := w.command(ctx)
	if err != nil {
		return err
	}
	defer p.kill()
	defer client.Close()
	entry, _, err := client.Get(ctx, keys.Spec())
	if err != nil {
		return err
	}
	stored, err := records.SpecOf(fleetName, []consul.Entry{entry})
	if err != nil {
		return err
	}
	rec := stored.Record
	if rec.Format == 0 {
		return records.ErrEmpty
	}
	edit(&rec)
	value, err := records.Encode(rec)
	if err != nil {
		return err
	}
	ops := []consul.Op{consul.CAS(keys.Spec(), value, entry.Index)}
	for _, op := range requests {
		op.ID = ulid.MustNew(ulid.Timestamp(time.Now()), &p.stream).String()
		if value, err = records.Encode(op); err != nil {
			return err
		}
		ops = append(ops, consul.Create(keys.Operation(op.ID), value))
	}
	_, err = client.Txn(ctx, ops...)
	return err
}

// pendingGroupChange describes a requested group change that has not taken effect, or returns "".
func (w *World) pendingGroupChange(ctx context.Context) string {
	for _, op := range w.requests() {
		if !slices.Contains(groupKinds(), Kind(op.Kind)) {
			continue
		}
		if op.Phase != fleet.OperationDone || op.Refused {
			return kinds.All().DescribeProgress(op)
		}
		for _, n := range w.members() {
			if why := w.pendingGroupChangeOn(ctx, n, Kind(op.Kind)); why != "" {
				return n.name + " " + why
			}
		}
	}
	return ""
}

func (w *World) pendingGroupChangeOn(ctx context.Context, n *node, kind Kind) string {
	switch kind {
	case ChangeSettings:
		if w.schedule.adopts() {
			return "" // an adopted server gets new settings at its next start
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if got, err := w.clients.sendCommands(ctx, net.JoinHostPort(n.host, "6379"), "CONFIG GET timeout"); fmt.Sprint(got) != "[[timeout "+changedTimeout+"]]" {
			return fmt.Sprintf("lacks its changed setting: %v, %v", got, err)
		}
	case RemoveGroup:
		if w.systemd[n.host].find("redis-more") != nil || w.systemd[n.host].find("sentinel-more") != nil {
			return "runs a group that was removed"
		}
	}
	return ""
}
