package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// access is how a command reads the fleet and submits operations. It follows from the token's permissions, and is
// advisory: Consul and the coordinator enforce them.
type access interface {
	// scope returns the groups to which reads are limited, or nil.
	scope() []string
	// load returns the records in scope. readAll reads those of the whole fleet.
	load(ctx context.Context, readAll func() (fleet.State, error)) (fleet.State, error)
	// watch calls show with first and after each change, until ctx is done or show fails.
	watch(ctx context.Context, first State, show func(State) error) error
	// submit stores op, either by calling write or by sending ask to the coordinator, which assigns the final ID.
	submit(ctx context.Context, op fleet.Operation, ask fleet.Submission, write func() error) (fleet.Operation, error)
}

// direct is the access of a token that reads and writes the fleet's records itself.
type direct struct{ s *Session }

func (direct) scope() []string { return nil }

func (direct) load(_ context.Context, readAll func() (fleet.State, error)) (fleet.State, error) {
	return readAll()
}

func (direct) submit(_ context.Context, op fleet.Operation, _ fleet.Submission, write func() error) (fleet.Operation, error) {
	return op, write()
}

// watch also reassesses the cached records every second without querying Consul, because reports age.
func (d direct) watch(ctx context.Context, first State, show func(State) error) error {
	client := d.s.Consul
	ctx, cancel := context.WithCancel(ctx)
	changes, checks := make(chan []consul.Entry, 1), make(chan struct{}, 1)
	var watches sync.WaitGroup
	watches.Go(func() {
		keys := fleet.KeysOf(first.Name)
		_ = client.WatchPrefix(ctx, keys.Prefix(), func(e []consul.Entry) {
			wakeup.Received(changes) // drop the unread, outdated value
			changes <- e
		}, keys.Open()...)
	})
	watches.Go(func() {
		_ = client.WatchSilent(ctx, first.Name, func(map[string]fleet.MissedCheck) {
			wakeup.Send(checks)
		})
	})
	defer func() { cancel(); watches.Wait() }()

	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	now := first.Records
	for {
		if err := show(NewState(first.Name, now)); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			now.Now = time.Now()
		case entries := <-changes:
			next := records.WithLeader(ctx, client, first.Name, records.StateOf(first.Name, entries, time.Now()))
			now = withServices(ctx, client, first.Name, next, now)
		case <-checks: // a dead node changes no record
			now.Now = time.Now()
			now = withServices(ctx, client, first.Name, now, now)
		}
	}
}

// withServices adds the catalog to state, reusing that of last on error.
func withServices(ctx context.Context, client *consul.Client, name string, state, last fleet.State) fleet.State {
	services, err := records.Services(ctx, client, state.Spec)
	if err != nil {
		state.Services, state.Silent = last.Services, last.Silent
		return state
	}
	state.Services, state.Silent = services, records.Silent(name, services)
	return state
}

// Scope returns the groups to which the token's reads are limited, or nil.
func (s *Session) Scope() []string { return s.access.scope() }

// IsGroupScoped reports whether the token reads only the records of some groups.
func (s *Session) IsGroupScoped() bool { return len(s.Scope()) > 0 }

// Watch calls show with first and after each change, until ctx is done or show fails.
func (s *Session) Watch(ctx context.Context, first State, show func(State) error) error {
	return s.access.watch(ctx, first, show)
}

// SubmitWith stores op by calling write or, if the token may not, by sending ask to the coordinator. It returns op with
// its final ID.
func (s *Session) SubmitWith(
	ctx context.Context, op fleet.Operation, ask fleet.Submission, write func() error,
) (fleet.Operation, error) {
	return s.access.submit(ctx, op, ask, write)
}

// ReadRecords loads the records that the token may read, and selects the access on first use.
func (s *Session) ReadRecords(ctx context.Context, readAll func() (fleet.State, error)) (fleet.State, error) {
	state, err := s.access.load(ctx, readAll)
	if s.IsGroupScoped() || err != nil && !errors.Is(err, consul.ErrDenied) {
		return state, err
	}
	if refused := s.Authorize(ctx, err); refused != nil {
		return state, refused
	}
	if s.IsGroupScoped() {
		return s.access.load(ctx, readAll)
	}
	if err == nil || s.authorized || !fleet.ValidName(s.Group) {
		return state, err
	}
	viewer := delegated{direct: direct{s}, groups: []string{s.Group}}
	if own, err := viewer.load(ctx, readAll); !errors.Is(err, consul.ErrDenied) {
		s.access = viewer
		return own, err
	}
	return state, err
}

// Authorize rejects a command that the token's role does not allow, before any output or prompt. readErr is the error
// from reading the whole fleet; if it is nil, read-only use is always allowed.
func (s *Session) Authorize(ctx context.Context, readErr error) error {
	command, known := rbac.Named(s.Command)
	needsNoRoles := command.Needs == rbac.Viewer && (readErr == nil || !s.AnyGroup)
	if !known || s.authorized || needsNoRoles {
		return nil
	}
	// A token that has only some admin permissions stays direct, and Consul reports the missing one later. A reverse
	// proxy may not forward this call.
	missing, err := s.Consul.Missing(ctx, rbac.Changes(s.Fleet))
	if !errors.Is(err, consul.ErrDenied) && len(missing) < len(rbac.Changes(s.Fleet)) {
		s.authorized = true
		return nil
	}
	h, err := rbac.Of(ctx, s.Consul, s.Fleet)
	if err != nil {
		return cmp.Or(readErr, err)
	}
	d := delegated{direct: direct{s}, holder: &h}
	if !h.May(command) {
		d.groups = []string{s.Group}
		if s.AnyGroup {
			d.groups = slices.Sorted(maps.Keys(h.Groups))
		}
		d.groups = slices.DeleteFunc(d.groups, func(group string) bool { return !h.May(command, group) })
	}
	s.access, s.authorized = d, true
	onlyReads := readErr == nil && (s.DryRun || command.Reads)
	if h.May(command) || s.IsGroupScoped() || onlyReads {
		return nil
	}
	return MissingRole(h, s.Fleet, command, s.Group, readErr)
}

// DelegatingHolder returns the roles of a token that submits operations through the coordinator, or nil.
func (s *Session) DelegatingHolder() *rbac.Holder {
	d, _ := s.access.(delegated)
	return d.holder
}

// RequireAdmin returns an error if the caller is known not to be an admin of the fleet. It is for the part of a command that
// needs more than the command's own role. Without ACLs, only the API knows that a caller is not an admin.
func (s *Session) RequireAdmin() error {
	h := s.DelegatingHolder()
	if s.Caller.Remote != nil {
		h = &s.Caller.Remote.Holder
	}
	if h == nil || h.Fleet.Covers(rbac.Admin) {
		return nil
	}
	return MissingRole(*h, s.Fleet, rbac.Command{Name: s.Command, Needs: rbac.Admin}, "", nil)
}

// NeedsFleetRole returns the error for a token whose role is limited to groups.
func (s *Session) NeedsFleetRole(h rbac.Holder) error {
	command, _ := rbac.Named(s.Command)
	return MissingRole(h, s.Fleet, command, "", nil)
}

// delegated is the access of a token that relies on the coordinator. It reads the per-group records that the leader
// maintains if it is limited to groups, and submits operations to the leader's inbox.
type delegated struct {
	direct
	groups []string
	// holder is nil if the token's roles are unknown. Consul then decides about any write.
	holder *rbac.Holder
}

func (d delegated) scope() []string { return d.groups }

// load merges only the specs and operations of several groups.
func (d delegated) load(ctx context.Context, readAll func() (fleet.State, error)) (all fleet.State, _ error) {
	if len(d.groups) == 0 {
		return readAll()
	}
	for i, group := range d.groups {
		s, err := records.LoadGroupState(ctx, d.s.Consul, d.s.Fleet, group, time.Now())
		if i == 0 || err != nil {
			if all = s.State; err != nil {
				return all, err
			}
			continue
		}
		maps.Copy(all.Operations, s.State.Operations)
		if all.Spec != nil && s.State.Spec != nil {
			all.Spec.Spec.Groups = append(all.Spec.Spec.Groups, s.State.Spec.Spec.Groups...)
		}
	}
	return all, nil
}

// groupPollInterval is the poll interval for per-group records, matching the coordinator's write rate.
const groupPollInterval = 500 * time.Millisecond

// watch polls the per-group records. While Consul is unavailable or no coordinator maintains them, it reports that once.
func (d delegated) watch(ctx context.Context, first State, show func(State) error) error {
	if len(d.groups) == 0 {
		return d.direct.watch(ctx, first, show)
	}
	if err := show(first); err != nil {
		return err
	}
	for out := false; ; {
		if ctxtime.Sleep(ctx, groupPollInterval) != nil {
			return ctx.Err()
		}
		state, err := d.s.LoadOnce(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			err = show(state)
		case errors.Is(err, consul.ErrUnavailable) && !out:
			d.s.UI.Progress(err.Error())
		}
		if out = errors.Is(err, consul.ErrUnavailable); err != nil && !out {
			return err
		}
	}
}

func (d delegated) submit(ctx context.Context, op fleet.Operation, ask fleet.Submission, write func() error) (fleet.Operation, error) {
	if d.holder == nil {
		return op, write()
	}
	s := d.s
	command, _ := rbac.Named(s.Command)
	group := ""
	if len(op.Groups) > 0 {
		group = op.Groups[0]
	}
	a := submission{client: s.Consul, name: s.Fleet, keys: fleet.KeysOf(s.Fleet),
		inbox: d.holder.Desk(command, group), id: ulid.Make().String()}
	entry := s.takeAuditEntry(*d.holder)
	ask.Format, ask.By, ask.Audit = fleet.Format, s.Caller.Name, entry
	answer, err := a.send(ctx, ask)
	switch {
	case err != nil:
		return op, err
	case answer.Refused != "":
		return op, fmt.Errorf("nothing was changed: %s", answer.Refused)
	case ask.Hold == nil:
		op.ID, op.Ask = answer.Request, a.id
	}
	s.attest(ctx, *entry, answer.Audit, op)
	return op, nil
}

// submission is one submission to a coordinator's inbox.
type submission struct {
	client   *consul.Client
	name, id string
	keys     fleet.Keys
	inbox    fleet.Inbox
}

// receiptInterval is the poll interval for the answer.
const receiptInterval = 50 * time.Millisecond

// send writes a submission and waits for the leader's answer, withdrawing it if not picked up in
// time.
func (s submission) send(ctx context.Context, ask fleet.Submission) (answer fleet.Receipt, err error) {
	leaseKey, key := s.keys.Lease(), s.keys.Inbox(s.inbox)+s.id
	if s.inbox.Group != "" {
		leaseKey = s.keys.GroupView(s.inbox.Group)
	}
	lease, _, err := s.client.Get(ctx, leaseKey)
	if err != nil {
		return answer, err
	}
	ask.Term = lease.Session
	if ask.Term == "" {
		return answer, WithCode(ExitUnreachable, errors.New("no coordinator is leader, and this token's role requires one; nothing "+
			"was changed. Start a coordinator or use an admin token"))
	}
	value, err := records.Encode(ask)
	if err != nil {
		return answer, err
	}
	written, err := s.client.Txn(ctx, consul.Create(key, value))
	if err != nil {
		return answer, err
	}
	settle, stop := context.WithTimeout(context.WithoutCancel(ctx), StartTimeout+ResultTimeout)
	defer stop()
	for end := time.Now().Add(StartTimeout); settle.Err() == nil; time.Sleep(receiptInterval) {
		e, found, err := s.client.Get(settle, key)
		switch {
		case err != nil:
		case !found:
			return s.findOperation(settle)
		case e.Index != written[0].Index:
			_, _ = s.client.Txn(settle, consul.Delete(key)) // otherwise the coordinator deletes it
			return records.Decode[fleet.Receipt](key, e.Value)
		case ctx.Err() != nil || time.Now().After(end):
			if _, err := s.client.Txn(settle, consul.CheckIndex(key, e.Index), consul.Delete(key)); err == nil {
				return fleet.Receipt{Refused: "no coordinator accepted the request, so it was withdrawn; a switchover must wait for any " +
					"other in the same group, see: redfleet operations"}, nil
			}
		}
	}
	return answer, WithCode(ExitUnreachable, errors.New("the request was submitted, but its result cannot be read from Consul; see: "+
		"redfleet operations"))
}

// findOperation finds the operation of a submission that the coordinator deleted before its answer was read.
func (s submission) findOperation(ctx context.Context) (fleet.Receipt, error) {
	for range 4 {
		time.Sleep(groupPollInterval)
		state, err := s.load(ctx)
		if err != nil {
			return fleet.Receipt{}, err
		}
		for _, op := range state.Operations {
			if op.Ask == s.id {
				return fleet.Receipt{Request: op.ID}, nil
			}
		}
	}
	return fleet.Receipt{}, errors.New("the coordinator dropped the request, probably because the leader changed; " +
		"check redfleet operations and try again")
}

func (s submission) load(ctx context.Context) (fleet.State, error) {
	if s.inbox.Group == "" {
		return records.LoadState(ctx, s.client, s.name, time.Now(), false)
	}
	state, err := records.LoadGroupState(ctx, s.client, s.name, s.inbox.Group, time.Now())
	return state.State, err
}
