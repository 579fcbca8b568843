package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// eachMaintained calls do for all hosts in parallel, and returns the errors in their order.
func (m *maintenance) eachMaintained(do func(*maintainedHost) error) []error {
	errs := make([]error, len(m.targets))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, h := range m.targets {
		group.Go(func() error { errs[i] = do(h); return nil })
	}
	_ = group.Wait()
	return errs
}

func (m *maintenance) target(name string) *maintainedHost {
	return m.targets[slices.IndexFunc(m.targets, func(h *maintainedHost) bool { return h.Name == name })]
}

// open connects to the hosts, locks them and reads the last run. The host at which that run stopped may be rebooting, and
// need not be reachable.
func (m *maintenance) open(ctx context.Context) error {
	unreachable := m.eachMaintained(func(h *maintainedHost) error { return m.login(ctx, h) })
	// With a fixed order, one of two simultaneous runs gets all locks.
	for _, name := range slices.Sorted(slices.Values(namesOf(m.all))) {
		if h := m.target(name); h.ssh != nil {
			err := h.lock(ctx, m.holder)
			if errors.Is(err, errBusy) {
				return err
			} else if err != nil {
				h.disconnect()
				unreachable[slices.Index(m.targets, h)] = fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	if err := m.loadRun(ctx); err != nil {
		return err
	}
	for i, h := range m.targets {
		if m.run.Unfinished() && h.Name == m.run.Current.Host && unreachable[i] != nil {
			m.ui.Progress(unreachable[i].Error())
			unreachable[i] = nil
		}
	}
	return errors.Join(unreachable...)
}

func (m *maintenance) login(ctx context.Context, h *maintainedHost) error {
	h.disconnect()
	err := m.inspect(ctx, []*host{h.host})
	if err == nil {
		err = m.openConsul(h.host)
	}
	if err != nil {
		h.disconnect()
	}
	return err
}

// connect restores the host's connection and lock if they were lost.
func (m *maintenance) connect(ctx context.Context, h *maintainedHost) error {
	if h.holdsLock() {
		return nil
	}
	if err := m.login(ctx, h); err != nil {
		return err
	}
	return h.named(h.lock(ctx, m.holder))
}

// named adds the host's name to err, which may be nil.
func (h *maintainedHost) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", h.Name, err)
}

// observe returns the host's state. After a failure, the next call reconnects.
func (m *maintenance) observe(ctx context.Context, h *maintainedHost) (hostState, error) {
	if err := m.connect(ctx, h); err != nil {
		return hostState{}, err
	}
	var units []string
	if m.managesConsul() {
		units = append(units, consulUnit)
	}
	for _, role := range daemonRoles() {
		if h.Has(role) {
			units = append(units, unitOf(role))
		}
	}
	text, err := h.do(ctx, "", "state", units...)
	if err != nil && ctx.Err() == nil {
		h.disconnect()
	}
	return parseHostState(text), h.named(err)
}

// chooseEntry selects a host through which Consul responds. It prefers the present one, and avoids the host in maintenance.
func (m *maintenance) chooseEntry(ctx context.Context) (err error) {
	rank := func(h *maintainedHost) int {
		switch {
		case h.Name == m.run.Current.Host:
			return 3
		case !h.holdsLock():
			return 2
		case h.host != m.entry:
			return 1
		}
		return 0
	}
	for _, h := range slices.SortedStableFunc(slices.Values(m.targets), func(a, b *maintainedHost) int { return rank(a) - rank(b) }) {
		failure := m.connect(ctx, h)
		if failure == nil {
			_, failure = h.consul.Leader(ctx)
		}
		if failure == nil {
			m.entry = h.host
			return nil
		}
		err = cmp.Or(err, failure)
	}
	return err
}

// awaitEntry is chooseEntry, but waits while Consul elects a leader.
func (m *maintenance) awaitEntry(ctx context.Context) error {
	return poll(ctx, consul.RetryWindow, func() error { return m.chooseEntry(ctx) })
}

// fleetState reads the fleet's records through a host that works.
func (m *maintenance) fleetState(ctx context.Context) (state fleet.State, err error) {
	if err := m.awaitEntry(ctx); err != nil {
		return state, err
	}
	return m.load(ctx)
}

// keepers returns the connected hosts that store the run. Every copy of the directory finds it there.
func (m *maintenance) keepers() []*maintainedHost {
	return slices.DeleteFunc(slices.Clone(m.targets), func(h *maintainedHost) bool {
		return !h.Has(specfile.RoleCoordinator) || !h.holdsLock()
	})
}

func (m *maintenance) loadRun(ctx context.Context) error {
	for _, h := range m.keepers() {
		text, err := h.do(ctx, "", "load")
		var stored maintain.Run
		if err == nil && strings.TrimSpace(text) != "" {
			err = json.Unmarshal([]byte(text), &stored)
		}
		if err != nil {
			return fmt.Errorf("%s: reading %s/run.json: %w", h.Name, maintainDir, err)
		}
		if stored.Revision > m.run.Revision {
			m.run = stored
		}
	}
	return nil
}

// saveRun succeeds if any host has stored the run, because a later run reads all of them.
func (m *maintenance) saveRun(ctx context.Context) error {
	m.run.Revision, m.run.Updated = m.run.Revision+1, time.Now()
	text, err := json.Marshal(m.run)
	if err != nil {
		return err
	}
	var failures []error
	keepers := m.keepers()
	for _, h := range keepers {
		if _, err := h.do(ctx, string(text), "save", strconv.Itoa(len(text))); err != nil {
			failures = append(failures, h.named(err))
		}
	}
	if len(failures) == len(keepers) {
		return errors.Join(append(failures, errors.New("cannot save the progress on any coordinator's host"))...)
	}
	return nil
}

func (m *maintenance) disconnect() {
	for _, h := range m.targets {
		h.disconnect()
	}
	m.close()
}

// client returns a client for a command that an operator would type with args.
func (m *maintenance) client(ctx context.Context, args ...string) (*admin.Client, error) {
	if err := m.awaitEntry(ctx); err != nil {
		return nil, err
	}
	return m.admin(args...)
}
