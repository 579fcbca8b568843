package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// auditEntry is the audit entry for one command run. It is written right after the command's first write, so it exists
// even if the command then waits for hours or is killed.
type auditEntry struct {
	mu      sync.Mutex
	entry   fleet.Audit
	written bool
}

func (c Caller) auditEntry(command string) fleet.Audit {
	a := fleet.Audit{Name: command, Args: Abbreviate(c.Args), Who: c.Name, From: c.From, Via: c.Via}
	if c.Remote != nil {
		a.Accessor, a.Witness = c.Remote.Holder.Accessor, c.Remote.Coordinator
	} else if c.SudoUser != "" {
		a.Who = c.SudoUser + " as " + c.Name
	}
	return a
}

// AuditGroup adds a group to the pending audit entry. The groups of submitted operations are added automatically.
func (s *Session) AuditGroup(group string) {
	s.audit.mu.Lock()
	defer s.audit.mu.Unlock()
	s.audit.entry.Groups = append(s.audit.entry.Groups, group)
}

// AuditPlan adds the plan to the pending audit entry.
func (s *Session) AuditPlan(plan specdiff.Saved) {
	var lines []string
	for _, l := range plan.Lines {
		lines = append(lines, l.Group+": "+l.Change())
		s.AuditGroup(l.Group)
	}
	s.audit.entry.Plan, s.audit.entry.Changes = plan.ID, Abbreviate(lines)
}

// auditWrite records the entry if ops is the command's first change.
func (s *Session) auditWrite(ctx context.Context, ops []consul.Op) {
	entry, keys, first := s.audit.complete(ops)
	if !first {
		return
	}
	ctx = context.WithoutCancel(ctx)
	var err error
	if remote := s.Caller.Remote; remote != nil {
		err = audit.LogServed(ctx, remote.Consul, keys, entry)
	} else {
		err = audit.Submit(ctx, s.Consul, keys, withOwnToken(ctx, s.Consul, entry))
	}
	if err != nil && !errors.Is(err, consul.ErrDenied) {
		s.Progressf("warning: the change was made, but may be missing from redfleet audit: %v", err)
	}
}

// withOwnToken adds the client's token to a, if Consul has ACLs.
func withOwnToken(ctx context.Context, client *consul.Client, a fleet.Audit) fleet.Audit {
	if token, err := client.OwnToken(ctx); err == nil {
		a.Accessor, a.Who = token.Accessor, strings.TrimSpace(a.Who+" ("+token.Description+")")
	}
	return a
}

// complete completes the entry if ops contains the command's first change. Spec parts do not count
// until their index is written.
func (ae *auditEntry) complete(ops []consul.Op) (a fleet.Audit, keys fleet.Keys, first bool) {
	ae.mu.Lock()
	defer ae.mu.Unlock()
	if ae.written {
		return a, keys, false
	}
	a = ae.entry
	for _, op := range ops {
		if keys = fleet.KeysOf(fleet.NameIn(op.Key())); !op.Changes() || strings.HasPrefix(op.Key(), keys.SpecPart("")) {
			continue
		}
		ae.written = true
		if e, _, _ := op.After(consul.Entry{Key: op.Key()}); strings.HasPrefix(op.Key(), keys.Operations()) {
			request, _ := records.Decode[fleet.Operation](e.Key, e.Value) // it was encoded just now
			a.Operations, a.Groups = append(a.Operations, request.ID), slices.Concat(a.Groups, request.Groups)
		}
	}
	a.Groups = slices.Compact(slices.Sorted(slices.Values(a.Groups)))
	a.ID = ulid.Make().String()
	a.At = time.Now()
	a.Operations = Abbreviate(a.Operations)
	a.Groups = append([]string{}, a.Groups[:min(len(a.Groups), 2*maxListed)]...)
	return a, keys, ae.written
}

// takeAuditEntry returns the entry for a submission and marks it written, because the coordinator writes it with the
// operation.
func (s *Session) takeAuditEntry(h rbac.Holder) *fleet.Audit {
	s.audit.mu.Lock()
	defer s.audit.mu.Unlock()
	a := s.audit.entry
	s.audit.written = true
	if s.Caller.Remote == nil {
		a.Accessor, a.Who = h.Accessor, strings.TrimSpace(a.Who+" ("+h.Name+")")
	}
	return &a
}

// attest attests to audit entry id in the name of the coordinator that served the API call.
func (s *Session) attest(ctx context.Context, a fleet.Audit, id string, op fleet.Operation) {
	remote, keys := s.Caller.Remote, fleet.KeysOf(s.Fleet)
	if remote == nil {
		return
	}
	a.ID, a.At, a.Operations, a.Groups = id, time.Now(), []string{op.ID}, Abbreviate(op.Groups)
	// A submitter can forge the receipt, and must not get to choose which entry is overwritten.
	if event, _, err := remote.Consul.Get(ctx, keys.Event(id)); err != nil || !describesEntry(event, a) {
		a.ID = ulid.Make().String()
	}
	if err := audit.LogServed(context.WithoutCancel(ctx), remote.Consul, keys, a); err != nil && !errors.Is(err, consul.ErrDenied) {
		s.Progressf("warning: the change was made, but its entry in redfleet audit may have no witness: %v", err)
	}
}

func describesEntry(event consul.Entry, a fleet.Audit) bool {
	e, err := records.Decode[fleet.Event](event.Key, event.Value)
	return err == nil && e.Audit != nil && e.Audit.Witness == "" && e.Audit.Accessor == a.Accessor && e.Audit.Name == a.Name && slices.Equal(e.Audit.Operations, a.Operations)
}

// maxListed and maxListedLength keep an entry short.
const (
	maxListed       = 20
	maxListedLength = 80
)

// Abbreviate limits the length of a list and of its items.
func Abbreviate(all []string) []string {
	out := []string{}
	for _, text := range all[:min(len(all), maxListed)] {
		if len(text) > maxListedLength {
			text = strings.ToValidUTF8(text[:maxListedLength], "") + "…"
		}
		out = append(out, text)
	}
	if more := len(all) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("(%d more)", more))
	}
	return out
}
