package groupview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// Submission size limits. maxSubmissionBytes fits a group's spec twice; maxFleetSubmissionBytes lets a fleet
	// operator name all groups.
	maxSubmissionBytes      = 32 << 10
	maxFleetSubmissionBytes = 128 << 10
	// maxKeyBytes is the longest key that always fits a delete transaction. Longer keys are ignored.
	maxKeyBytes = 1 << 10
	// receiptTTL is how long an uncollected receipt is kept.
	receiptTTL = time.Minute
	// maxPerInbox limits the submissions read per inbox and round.
	maxPerInbox = 8
)

// processInboxes processes submissions and deletes stray keys, including those of removed groups. An error in
// one group does not block the others.
func (p *Publisher) processInboxes(ctx context.Context, state fleet.State, groups []string) (err error) {
	var stray []consul.Op
	read, taken, forwarded := map[fleet.Inbox]int{}, map[fleet.Inbox]bool{}, map[string]int{}
	maps.DeleteFunc(p.answered, func(_ string, at time.Time) bool { return state.Now.Sub(at).Abs() > receiptTTL })
	known := func(group string) bool { _, found := slices.BinarySearch(groups, group); return found }
	p.names = slices.DeleteFunc(p.names, func(key string) (done bool) {
		group, _, _ := strings.Cut(strings.TrimPrefix(key, p.Keys.GroupPrefixes()), "/")
		inbox, inInbox := p.Keys.InboxOf(key)
		switch {
		case key == p.Keys.GroupPrefixes(), len(key) > maxKeyBytes, known(group) && (key == p.Keys.GroupView(group) || key == p.Keys.History(group)):
			return false
		case key == p.Keys.Route(fleet.Base(key)) && p.keepsRoute(state, fleet.Base(key)), strings.HasPrefix(key, p.Keys.Receivers()):
			return false
		case state.Spec == nil: // the set of groups is unknown
			return false
		case inInbox && (inbox == fleet.Inbox{} || known(inbox.Group)) && isID(fleet.Base(key)):
			if !p.answered[key].IsZero() || taken[inbox] || read[inbox] == maxPerInbox {
				return false // one per round, so that the next is validated against updated records
			}
			read[inbox]++
			waits, failed := p.processSubmission(ctx, state, inbox, key)
			taken[inbox], err = !waits, errors.Join(err, failed)
			return false
		case known(group) && key == p.Keys.AuditInbox(group)+fleet.Base(key) && isID(fleet.Base(key)):
			if forwarded[group]++; forwarded[group] > maxPerInbox {
				return false
			}
			if failed := p.forwardRead(ctx, group, key); failed != nil {
				err = errors.Join(err, failed)
				return false
			}
		}
		stray = append(stray, consul.Delete(key))
		delete(p.published, key)
		return true
	})
	for some := range slices.Chunk(stray, 2*maxTxnKeys) {
		err = errors.Join(err, p.write(ctx, LabelFile, some))
	}
	return err
}

// forwardRead turns the audit entry that a group's token left at key into an event, unless it is malformed or a repeat.
func (p *Publisher) forwardRead(ctx context.Context, group, key string) error {
	e, _, err := p.Client.Get(ctx, key)
	if err != nil {
		return err
	}
	claimed, invalid := records.Decode[fleet.Audit](key, e.Value)
	a := withClaims(fleet.Audit{ID: fleet.Base(key), At: claimed.At, Name: printable(claimed.Name, maxNameRunes),
		Groups: []string{group}, Operations: []string{}, Read: true}, claimed)
	value, err := records.Encode(a.Event())
	if invalid != nil || err != nil {
		return nil //nolint:nilerr // the caller deletes it
	}
	err = p.write(ctx, LabelTake, []consul.Op{consul.Create(p.Keys.Event(a.ID), value)})
	if failedAt(err) == p.Keys.Event(a.ID) {
		return nil
	}
	return err
}

// keepsRoute reports whether a group keeps its route: it is serving, or its record is unreadable. A
// recreated group has no route until it serves again.
func (p *Publisher) keepsRoute(state fleet.State, group string) bool {
	return state.Groups[group].Phase == fleet.PhaseServing || state.Problems[p.Keys.Group(group)] != ""
}

func isID(name string) bool {
	_, err := ulid.ParseStrict(name)
	return err == nil
}

// hasOpenSwitchover reports whether the group has an unfinished switchover.
func hasOpenSwitchover(state fleet.State, group string) bool {
	return slices.ContainsFunc(operation.Open(state), func(op fleet.Operation) bool {
		return op.Kind == fleet.OperationFailover && slices.Contains(op.Groups, group)
	})
}

// refusal is an error to return to the submitter rather than a failure of the publisher.
type refusal struct{ error }

// submission is a submission being processed.
type submission struct {
	fleet.Submission
	inbox fleet.Inbox
	entry consul.Entry
	state fleet.State
}

// processSubmission atomically applies a submission and replaces it with a receipt. It deletes malformed
// submissions and those for another term. A switchover waits while its group has another one.
func (p *Publisher) processSubmission(ctx context.Context, state fleet.State, inbox fleet.Inbox, key string) (waits bool, _ error) {
	e, found, err := p.Client.Get(ctx, key)
	if err != nil || !found {
		return err == nil, err
	}
	s := submission{inbox: inbox, entry: e, state: state}
	s.Submission, err = records.Decode[fleet.Submission](key, e.Value)
	tooLarge := len(e.Value) > maxFleetSubmissionBytes || inbox.Group != "" && len(e.Value) > maxSubmissionBytes
	switch {
	case err != nil, s.Request == nil && s.Hold == nil, s.Term != p.Held.Session(), tooLarge:
		err = p.write(ctx, LabelTake, []consul.Op{consul.DeleteCAS(key, e.Index)})
	case s.Hold != nil:
		err = p.applyHold(ctx, s)
	default:
		op, refused := requestOf(state, inbox, s.Submission, ulid.Make().String())
		if err = (refusal{refused}); refused == nil {
			if op.Kind == fleet.OperationFailover && hasOpenSwitchover(state, op.Groups[0]) {
				return true, nil
			}
			err = p.applyOperation(ctx, s, op)
		}
	}
	if errors.As(err, &refusal{}) {
		err = p.writeReceipt(s, fleet.Receipt{Refused: printable(err.Error(), maxKeyBytes)}, nil, p.handlerFor(ctx))
	}
	if failedAt(err) == key {
		return false, nil // the conflicting write triggers another round
	}
	return false, err
}

func (p *Publisher) handlerFor(ctx context.Context) func([]consul.Op) error {
	return func(ops []consul.Op) error { return p.write(ctx, LabelTake, ops) }
}

// writeReceipt writes a receipt together with ops. The transaction fails if the submission was withdrawn.
func (p *Publisher) writeReceipt(s submission, a fleet.Receipt, ops []consul.Op, write func([]consul.Op) error) error {
	a.Format = fleet.Format
	value, err := records.Encode(a)
	if err != nil {
		return err
	}
	if err = write(append(ops, consul.CAS(s.entry.Key, value, s.entry.Index))); err == nil {
		p.answered[s.entry.Key] = s.state.Now
	}
	return err
}

// writeOperation writes op with check-and-set on index, along with its audit entry, events and receipt.
func (p *Publisher) writeOperation(s submission, op fleet.Operation, index uint64, write func([]consul.Op) error, events ...fleet.Event) error {
	var ops []consul.Op
	var errs []error
	add := func(key string, record any, index uint64) {
		value, err := records.Encode(record)
		ops, errs = append(ops, consul.CAS(key, value, index)), append(errs, err)
	}
	entry := auditOf(s.Submission, op, ulid.Make().String(), s.state.Now)
	add(p.Keys.Operation(op.ID), op, index)
	add(p.Keys.Event(entry.ID), entry.Event(), 0)
	for _, e := range events {
		add(p.Keys.Event(ulid.Make().String()), e, 0)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return p.writeReceipt(s, fleet.Receipt{Request: op.ID, Audit: entry.ID}, ops, write)
}

func (p *Publisher) applyOperation(ctx context.Context, s submission, op fleet.Operation) error {
	op.Ask = fleet.Base(s.entry.Key)
	if s.Settings != nil {
		return p.applySettings(ctx, s, op)
	}
	if op.Rotation.Sealed != "" {
		var recipient string
		if s.state.Control != nil {
			recipient = s.state.Control.Recipient
		}
		sealed, err := p.Key.EncryptAgain(op.Rotation.Sealed, p.Key.For(recipient).Recipient(), s.inbox.Group)
		if err != nil {
			return refusal{err}
		}
		op.Rotation.Sealed = sealed
	}
	return p.writeOperation(s, op, 0, p.handlerFor(ctx))
}

// applyHold pauses, resumes or aborts an operation. It rereads the record, since the operation can advance
// at any time.
func (p *Publisher) applyHold(ctx context.Context, s submission) error {
	unknown := refusal{errors.New("there is no such operation")}
	if !isID(s.Hold.ID) {
		return unknown
	}
	key, by := p.Keys.Operation(s.Hold.ID), printable(s.By, maxNameRunes)
	for try := 1; ; try++ {
		e, _, err := p.Client.Get(ctx, key)
		if err != nil {
			return err
		}
		op, err := records.Decode[fleet.Operation](key, e.Value)
		if err != nil {
			return unknown
		}
		if op, err = withHold(s.state, s.inbox, op, *s.Hold, by); err != nil {
			return refusal{err}
		}
		_, done := describeHold(*s.Hold)
		err = p.writeOperation(s, op, e.Index, p.handlerFor(ctx), kinds.All().Held(op, done, by, s.state.Now))
		if failedAt(err) != key || try == maxPerInbox {
			return err
		}
	}
}

// checkSynchronous refuses settings that turn on synchronous durability while the group cannot have it.
func (p *Publisher) checkSynchronous(ctx context.Context, s submission) error {
	g := s.Settings.Next
	if !g.IsSynchronous() || s.Settings.Was.IsSynchronous() {
		return nil
	}
	state, err := records.WithProxies(ctx, p.Client, fleet.NameIn(p.Keys.Spec()), s.state)
	if err != nil {
		return err
	}
	if why := cmp.Or(specdiff.CannotBeSynchronous(state, g), specdiff.LacksProxy(state, g)); why != "" {
		return refusal{errors.New(why)}
	}
	return nil
}

// applySettings applies a group admin's settings to the spec.
func (p *Publisher) applySettings(ctx context.Context, s submission, op fleet.Operation) error {
	entries, err := p.Client.List(ctx, p.Keys.Spec())
	if err != nil {
		return err
	}
	stored, err := records.SpecOf(fleet.NameIn(p.Keys.Spec()), entries)
	if err != nil || s.state.Groups[s.inbox.Group].Phase != fleet.PhaseServing {
		return refusal{fmt.Errorf("group %s is not serving, or its spec cannot be read", s.inbox.Group)}
	}
	next, err := withSettings(stored.Record, s.inbox.Group, *s.Settings)
	if err != nil {
		return refusal{err}
	}
	if err := p.checkSynchronous(ctx, s); err != nil {
		return err
	}
	change, err := stored.Change(next, strings.ToLower(op.ID))
	if err != nil {
		return err
	}
	err = p.writeOperation(s, operation.Upon(stored.Record, next, op), 0, func(ops []consul.Op) error {
		return p.Effects.Do(ctx, LabelTake, func(ctx context.Context) error {
			guard, err := p.Held.Guard()
			if err == nil {
				_, err = change.Write(ctx, p.Client, append(ops, guard)...)
			}
			return err
		})
	})
	switch {
	case errors.Is(err, consul.ErrDenied):
		p.Log.WithError(err).Warn("cannot apply a group admin's settings change; `redfleet init --consul ADDRESS` shows how to update the policies")
		return refusal{errors.New("the coordinators' policy predates roles and does not allow writing the spec; `redfleet init --consul " +
			"ADDRESS` shows how to update it")}
	case errors.Is(err, consul.ErrTooLarge):
		return refusal{errors.New("the spec would be too large for one record; a fleet admin can store it per group with redfleet fleet migrate")}
	}
	return err
}
