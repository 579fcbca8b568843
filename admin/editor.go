package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Editor holds a fleet that a command has read in order to change it.
type Editor struct {
	Session *Session
	Records fleet.State
	Stored  records.StoredSpec
	// action is the command as recorded in the spec history.
	Action string
}

// Edit reads the fleet for a change.
func (s *Session) Edit(ctx context.Context) (*Editor, error) {
	if err := s.Connect(); err != nil {
		return nil, err
	}
	e := &Editor{Session: s, Action: s.Command}
	if err := s.WithRetry(ctx, e.Reload); err != nil {
		return nil, err
	}
	return e, nil
}

// EditAfter is like Edit, but returns invalid, the result of validating the request, if that is not nil.
func (s *Session) EditAfter(ctx context.Context, invalid error) (*Editor, error) {
	if invalid != nil {
		return nil, invalid
	}
	return s.Edit(ctx)
}

// maxPreviousBytes limits the bytes of requests that include their groups' previous state, and maxWriteBytes
// limits those plus the spec. All must fit in one transaction of 512 KiB after base64 encoding.
const (
	maxPreviousBytes = 128 << 10
	maxWriteBytes    = 320 << 10
)

// Reload loads the fleet and the stored spec for a later check-and-set. An unreadable spec is an
// error, so it is never overwritten.
func (e *Editor) Reload(ctx context.Context) (err error) {
	e.Records, err = e.Session.ReadRecords(ctx, func() (fleet.State, error) {
		err := e.readAll(ctx)
		return e.Records, err
	})
	return err
}

func (e *Editor) readAll(ctx context.Context) error {
	keys := fleet.KeysOf(e.Session.Fleet)
	entries, err := e.Session.Consul.List(ctx, keys.Prefix(), keys.Open()...)
	if err != nil {
		return fmt.Errorf("reading the records of fleet %q: %w", e.Session.Fleet, err)
	}
	e.Records = records.StateOf(e.Session.Fleet, entries, time.Now())
	// Service checks reveal dead nodes early, but the token need not be able to read them.
	if services, err := records.Services(ctx, e.Session.Consul, e.Records.Spec); err == nil {
		e.Records.Silent = records.Silent(e.Session.Fleet, services)
	}
	for _, problem := range e.Records.Problems {
		return fmt.Errorf("%s; nothing was changed", problem)
	}
	e.Stored, err = records.SpecOf(e.Session.Fleet, entries)
	return err
}

// Write writes a spec and its requests atomically. It fails if the spec has changed since it was
// read.
func (e *Editor) Write(ctx context.Context, rec fleet.SpecRecord, operations ...fleet.Operation) error {
	return e.WriteIf(ctx, rec, nil, operations...)
}

// WriteIf is like Write, but also requires checks to pass.
func (e *Editor) WriteIf(ctx context.Context, rec fleet.SpecRecord, checks []consul.Op, operations ...fleet.Operation) error {
	ops, capacity := checks, min(maxPreviousBytes, maxWriteBytes-e.Stored.Size())
	for _, op := range operations {
		if why := e.Records.NeedsMaster(op); why != "" {
			return errors.New("nothing was changed: " + why)
		}
		op.At = time.Now() // without the time at a prompt
		request, err := records.Encode(op)
		if err != nil {
			return err
		}
		if op.Kind != fleet.OperationFailover {
			upon, err := records.Encode(operation.Upon(e.Stored.Record, rec, op))
			if err != nil {
				return err
			}
			if len(upon) <= capacity {
				request, capacity = upon, capacity-len(upon)
			}
		}
		ops = append(ops, consul.Create(fleet.KeysOf(e.Session.Fleet).Operation(op.ID), request))
	}
	err := e.Put(ctx, rec, ops...)
	if errors.Is(err, consul.ErrConflict) {
		return WithCode(ExitLocked, fmt.Errorf("the spec of fleet %q was changed concurrently; nothing was changed by this command; "+
			"check redfleet status and try again", e.Session.Fleet))
	}
	return err
}

// Put replaces the spec that was read, in one transaction with along. It saves the revision
// separately, so that a token without that permission can still change the fleet.
func (e *Editor) Put(ctx context.Context, rec fleet.SpecRecord, along ...consul.Op) error {
	change, err := e.Stored.Change(rec, strings.ToLower(rand.Text()[:revisionLength]))
	if err != nil {
		return err
	}
	index, err := change.Write(ctx, e.Session.Consul, along...)
	if errors.Is(err, consul.ErrTooLarge) && !e.Stored.ByGroup {
		return fmt.Errorf("%w; nothing was changed. A spec with %s must be stored as one record per group: redfleet fleet migrate %s", err, text.Count(len(rec.Spec.Groups), "group"), rec.Spec.Fleet.Name)
	}
	if err != nil {
		return err
	}
	revision := revisions.Revision{At: time.Now(), By: e.Session.Caller.Name, Command: e.Action, Spec: rec.Spec}
	if err := revisions.Record(ctx, e.Session.Consul, e.Stored.Record.Spec, revision, index); err != nil {
		renew := ""
		if errors.Is(err, consul.ErrDenied) {
			renew = "; `redfleet init --consul ADDRESS` shows how to update the policies"
		}
		e.Session.Progressf("warning: the spec was saved, but not recorded in redfleet spec history: %v%s", err, renew)
	}
	return nil
}

// revisionLength provides 50 random bits and keeps an index of 10,000 parts below 300 KB.
const revisionLength = 10

// ServingSecret reads the encrypted secret of a group, which must be serving.
func (e *Editor) ServingSecret(ctx context.Context, group string) (fleet.Secret, error) {
	if _, named := e.Records.Spec.Spec.Group(group); !named {
		return fleet.Secret{}, Usagef("fleet %q has no group %q%s", e.Session.Fleet, group,
			DidYouMean(group, slices.Sorted(maps.Keys(e.Records.Groups))))
	}
	if e.Records.Groups[group].Phase != fleet.PhaseServing {
		return fleet.Secret{}, fmt.Errorf("nothing was changed: group %q is not serving yet; see: redfleet status", group)
	}
	at := fleet.KeysOf(e.Session.Fleet).Secret(group)
	entry, _, err := e.Session.Consul.Get(ctx, at)
	if err != nil {
		return fleet.Secret{}, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	return records.Decode[fleet.Secret](at, entry.Value)
}

// ConflictRetries limits the attempts to change an operation that is advancing concurrently.
const ConflictRetries = 5
