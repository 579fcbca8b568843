package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// access is how a command reads the fleet and submits operations. It follows from the token's permissions, and is
// advisory: Consul and the coordinator enforce them.
type access interface {
	// scope returns the groups to which reads are limited, or nil.
	scope() []string
	// load returns the records in scope. readAll reads those of the whole fleet.
	load(ctx context.Context, readAll func() (fleet.World, error)) (fleet.World, error)
	// watch calls show with first and after each change, until ctx is done or show fails.
	watch(ctx context.Context, first State, show func(State) error) error
	// submit stores r, either by calling write or by sending ask to the coordinator, which assigns the final ID.
	submit(ctx context.Context, r fleet.Request, ask fleet.Ask, write func() error) (fleet.Request, error)
}

// direct is the access of a token that reads and writes the fleet's records itself.
type direct struct{ s *Session }

func (direct) scope() []string { return nil }

func (direct) load(_ context.Context, readAll func() (fleet.World, error)) (fleet.World, error) {
	return readAll()
}

func (direct) submit(_ context.Context, r fleet.Request, _ fleet.Ask, write func() error) (fleet.Request, error) {
	return r, write()
}

// watch also reassesses the cached records every second without querying Consul, because reports age.

func (d direct) watch(ctx context.Context, first State, show func(State) error) error {
	client := d.s.client
	ctx, cancel := context.WithCancel(ctx)
	changes, checks := make(chan []consul.Entry, 1), make(chan struct{}, 1)
	var watches sync.WaitGroup
	watches.Go(func() {
		keys := fleet.KeysOf(first.Name)
		_ = client.WatchPrefix(ctx, keys.Prefix(), func(e []consul.Entry) {
			select {
			case <-changes: // drop the unread, outdated value
			default:
			}
			changes <- e
		}, keys.Open()...)
	})
	watches.Go(func() {
		_ = client.WatchSilent(ctx, first.Name, func(map[string]fleet.Silence) {
			select {
			case checks <- struct{}{}:
			default:
			}
		})
	})
	defer func() { cancel(); watches.Wait() }()

	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	now := first.World
	for {
		if err := show(newState(first.Name, now)); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			now.Now = time.Now()
		case entries := <-changes:
			next := records.WithLeader(ctx, client, first.Name, records.WorldOf(first.Name, entries, time.Now()))
			now = withServices(ctx, client, first.Name, next, now)
		case <-checks: // a dead node changes no record
			now.Now = time.Now()
			now = withServices(ctx, client, first.Name, now, now)
		}
	}
}

// withServices adds the catalog to w, reusing that of last on error.
func withServices(ctx context.Context, client *consul.Client, name string, w, last fleet.World) fleet.World {
	services, err := records.Services(ctx, client, w.Spec)
	if err != nil {
		w.Services, w.Silent = last.Services, last.Silent
		return w
	}
	w.Services, w.Silent = services, records.Silent(name, services)
	return w
}

func (s *Session) groupScoped() bool { return len(s.access.scope()) > 0 }

// read loads the records that the token may read, and selects the access on first use.
func (s *Session) read(ctx context.Context, readAll func() (fleet.World, error)) (fleet.World, error) {
	w, err := s.access.load(ctx, readAll)
	if s.groupScoped() || err != nil && !errors.Is(err, consul.ErrDenied) {
		return w, err
	}
	if refused := s.authorize(ctx, err); refused != nil {
		return w, refused
	}
	if s.groupScoped() {
		return s.access.load(ctx, readAll)
	}
	if err == nil || s.authorized || !fleet.ValidName(s.group) {
		return w, err
	}
	viewer := delegated{direct: direct{s}, groups: []string{s.group}}
	if own, err := viewer.load(ctx, readAll); !errors.Is(err, consul.ErrDenied) {
		s.access = viewer
		return own, err
	}
	return w, err
}

// authorize rejects a command that the token's role does not allow, before any output or prompt. readErr is the error
// from reading the whole fleet; if it is nil, read-only use is always allowed.
func (s *Session) authorize(ctx context.Context, readErr error) error {
	command, known := rbac.Named(s.command)
	if !known || s.authorized || command.Needs == rbac.Viewer && (readErr == nil || !s.anyGroup) {
		return nil
	}
	// A token that has only some admin permissions stays direct, and Consul reports the missing one later. A reverse
	// proxy may not forward this call.
	missing, err := s.client.Missing(ctx, rbac.Changes(s.name))
	if !errors.Is(err, consul.ErrDenied) && len(missing) < len(rbac.Changes(s.name)) {
		s.authorized = true
		return nil
	}
	h, err := rbac.Of(ctx, s.client, s.name)
	if err != nil {
		return cmp.Or(readErr, err)
	}
	d := delegated{direct: direct{s}, holder: &h}
	if !h.May(command) {
		if d.groups = []string{s.group}; s.anyGroup {
			d.groups = slices.Sorted(maps.Keys(h.Groups))
		}
		d.groups = slices.DeleteFunc(d.groups, func(group string) bool { return !h.May(command, group) })
	}
	s.access, s.authorized = d, true
	if h.May(command) || s.groupScoped() || readErr == nil && (s.dryRun || command.Reads) {
		return nil
	}
	return MissingRole(h, s.name, command, s.group, readErr)
}

// delegate returns the roles of a token that submits operations through the coordinator, or nil.
func (s *Session) delegate() *rbac.Holder {
	d, _ := s.access.(delegated)
	return d.holder
}

// needsFleetRole returns the error for a token whose role is limited to groups.
func (s *Session) needsFleetRole(h rbac.Holder) error {
	command, _ := rbac.Named(s.command)
	return MissingRole(h, s.name, command, "", nil)
}
