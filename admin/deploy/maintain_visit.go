package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// outputChunk limits how much of the command's output is read at a time.
const outputChunk = 1 << 20

// visit takes a host through all steps, from wherever an earlier run has left it.
func (m *maintenance) visit(ctx context.Context, h *maintainedHost) error {
	if err := m.beginVisit(ctx, h); err != nil {
		return err
	}
	for {
		state, err := m.awaitState(ctx, h)
		if err != nil {
			return err
		}
		switch state.Next(m.run.Current.Attempt) {
		case maintain.AwaitCommand:
			m.ui.Progress(h.Name + ": wait for the command that an earlier run has started")
			err = m.awaitCommand(ctx, h)
		case maintain.AwaitReboot:
			m.ui.Progress(h.Name + ": wait for the reboot that has already begun")
			err = m.awaitReboot(ctx, h, state.BootID)
		case maintain.StartCommand:
			err = m.runCommand(ctx, h)
		case maintain.CommandFailed:
			m.run.Current.Attempt = ""
			return errors.Join(h.named(commandFailure(state.Host)), m.saveRun(ctx))
		case maintain.OfferReboot:
			wanted, unknown := m.wantsReboot(ctx, h)
			if unknown != nil {
				return unknown
			}
			if !wanted {
				return m.returnToService(ctx, h, false)
			}
			err = m.rebootHost(ctx, h, state.BootID)
		case maintain.ReturnToService:
			return m.returnToService(ctx, h, true)
		}
		if err != nil {
			return err
		}
	}
}

// awaitState is observe, but waits for a host that is unreachable.
func (m *maintenance) awaitState(ctx context.Context, h *maintainedHost) (state hostState, err error) {
	err = m.await(ctx, m.request.Timeout, func() (err error) { state, err = m.observe(ctx, h); return err })
	return state, err
}

// beginVisit stores the visit before anything happens to the host.
func (m *maintenance) beginVisit(ctx context.Context, h *maintainedHost) error {
	state, err := m.fleetState(ctx)
	if err != nil {
		return err
	}
	if m.run.Current.Host != h.Name || !state.Drained(h.Name) {
		m.run.Current.Engines = maintain.EnginesOn(state, h.Name)
	}
	m.run.Current.Host, m.run.Current.Attempt = h.Name, cmp.Or(m.run.Current.Attempt, ulid.Make().String())
	return m.saveRun(ctx)
}

// drain makes the host safe to shut down. It is repeated before a reboot, because the command can take long. A drained
// host need not be healthy, so that another command can repair it.
func (m *maintenance) drain(ctx context.Context, h *maintainedHost) error {
	err := m.gate(ctx, func() error {
		if err := m.checkHosts(ctx, h.Host, m.reboot != maintain.RebootNever); err != nil {
			return err
		}
		state, err := m.load(ctx)
		switch {
		case err != nil:
			return err
		case admin.IsLeaderless(state):
			return errors.New(admin.NoLeader)
		case !state.Drained(h.Name):
			err = m.checkGroups(ctx, state)
		}
		return cmp.Or(err, checkDrainable(state, h))
	})
	if err != nil || !h.Has(specfile.RoleNode) {
		return err
	}
	operations, err := m.operations(ctx, h.Name)
	if err == nil {
		err = operations.Drain(ctx, h.Name)
	}
	return h.named(err)
}

func (m *maintenance) runCommand(ctx context.Context, h *maintainedHost) error {
	if h.Has(specfile.RoleNode) {
		m.ui.Progress(h.Name + ": drain")
	}
	if err := m.drain(ctx, h); err != nil {
		return err
	}
	m.ui.Progress(h.Name + ": run the command")
	command := m.request.Run + "\n"
	if _, err := h.do(ctx, command, "start", m.run.Current.Attempt, strconv.Itoa(len(command))); err != nil {
		// The command may have ended the connection.
		state, _ := m.awaitState(ctx, h)
		if started := state.Attempt == m.run.Current.Attempt && (state.Running || state.Status != nil); !started {
			return fmt.Errorf("%s: cannot start the command: %w", h.Name, err)
		}
	}
	return m.awaitCommand(ctx, h)
}

// awaitCommand shows the command's output until it ends. It never stops the command, which could break a package manager.
func (m *maintenance) awaitCommand(ctx context.Context, h *maintainedHost) error {
	shown := 0
	for began := time.Now(); ; {
		state, err := m.observe(ctx, h)
		if err == nil {
			shown = m.showOutput(ctx, h, shown, !state.Running)
		}
		switch {
		case err == nil && !state.Running:
			return nil
		case time.Since(began) > m.request.Timeout:
			return &admin.Error{Code: admin.ExitUnreachable,
				Err:  cmp.Or(err, fmt.Errorf("%s: the command is still running after %s", h.Name, m.request.Timeout)),
				Next: "to end the command, run systemctl stop " + commandUnit + " on " + h.Name}
		}
		if err := ctxtime.Sleep(ctx, min(pollInterval+time.Since(began)/10, retryInterval)); err != nil {
			return err
		}
	}
}

// showOutput shows the lines after offset, and returns the new offset. It keeps an incomplete line back unless final is set.
func (m *maintenance) showOutput(ctx context.Context, h *maintainedHost, offset int, final bool) int {
	for {
		text, err := h.do(ctx, "", "output", strconv.Itoa(offset), strconv.Itoa(outputChunk))
		if err != nil { // the host keeps the output
			return offset
		}
		more := len(text) == outputChunk
		if end := strings.LastIndexByte(text, '\n') + 1; more && end > 0 || !more && !final {
			text = text[:end]
		}
		for line := range strings.Lines(text) {
			m.ui.Progress(h.Name + "| " + strings.TrimRight(line, "\r\n"))
		}
		if offset += len(text); !more || !final {
			return offset
		}
	}
}

func commandFailure(h maintain.Host) error {
	switch {
	case h.Status != nil:
		return fmt.Errorf("the command failed with exit status %d; its output is in %s/output", *h.Status, maintainDir)
	case h.Rebooted():
		return errors.New("the host rebooted before the command had ended; leave the reboot to --reboot")
	}
	return errors.New("the command was stopped before it had ended")
}

func (m *maintenance) wantsReboot(ctx context.Context, h *maintainedHost) (bool, error) {
	if m.reboot != maintain.RebootIfNeeded {
		return m.reboot == maintain.RebootAlways, nil
	}
	needed, err := h.do(ctx, "", "needs_reboot")
	return needed != "", h.named(err)
}

// checkCommandKeptEngines compares the host's engines with those before the command.
func (m *maintenance) checkCommandKeptEngines(ctx context.Context, h *maintainedHost) error {
	state, err := m.fleetState(ctx)
	if err != nil {
		return err
	}
	return m.checkEngines(ctx, h, state, m.run.Current.Engines)
}

func (m *maintenance) rebootHost(ctx context.Context, h *maintainedHost, bootID string) error {
	if err := m.checkCommandKeptEngines(ctx, h); err != nil {
		return err
	}
	if err := m.drain(ctx, h); err != nil {
		return err
	}
	m.ui.Progress(h.Name + ": reboot")
	if _, err := h.do(ctx, "", "reboot"); err != nil {
		// The shutdown can end the connection before the reply.
		if state, down := m.observe(ctx, h); down == nil && !state.ShuttingDown && state.BootID == bootID {
			return fmt.Errorf("%s: cannot reboot: %w", h.Name, err)
		}
	}
	return m.awaitReboot(ctx, h, bootID)
}

// awaitReboot waits until the host has another boot ID.
func (m *maintenance) awaitReboot(ctx context.Context, h *maintainedHost, bootID string) error {
	err := m.await(ctx, m.request.Timeout, func() error {
		state, err := m.observe(ctx, h)
		if err == nil && state.BootID == bootID {
			return errors.New(h.Name + ": the host has not shut down")
		}
		return err
	})
	if err != nil {
		return admin.WithCode(admin.ExitUnreachable, fmt.Errorf("%s has not come back within %s:\n%w", h.Name, m.request.Timeout, err))
	}
	return nil
}

// returnToService undrains the host once it is healthy, and waits until the fleet can do without the next one.
func (m *maintenance) returnToService(ctx context.Context, h *maintainedHost, rebooted bool) error {
	if err := m.checkCommandKeptEngines(ctx, h); err != nil {
		return err
	}
	m.ui.Progress(h.Name + ": wait until the host is healthy")
	// The drain itself can fail these checks.
	if err := m.awaitHealthy(ctx, sentinel.CheckPromotable, assess.CheckSpread, cluster.CheckMasters); err != nil {
		return err
	}
	if err := m.undrain(ctx, h); err != nil {
		return err
	}
	if err := m.awaitHealthy(ctx); err != nil {
		return err
	}
	m.run.Done, m.run.Current = append(m.run.Done, h.Name), maintain.Visit{}
	if rebooted {
		m.run.Rebooted = append(m.run.Rebooted, h.Name)
	}
	return m.saveRun(ctx)
}

func (m *maintenance) awaitHealthy(ctx context.Context, ignored ...string) error {
	if err := m.await(ctx, m.request.Timeout, func() error { return m.checkFleet(ctx, ignored...) }); err != nil {
		return admin.WithCode(admin.ExitHalted, fmt.Errorf("the fleet is not healthy after %s:\n%w", m.request.Timeout, err))
	}
	return nil
}

func (m *maintenance) undrain(ctx context.Context, h *maintainedHost) error {
	state, err := m.fleetState(ctx)
	if err != nil || !m.run.OwnsDrain(state, h.Name) {
		return err
	}
	m.ui.Progress(h.Name + ": undrain")
	operations, err := m.operations(ctx, h.Name)
	if err == nil {
		err = operations.Undrain(ctx, h.Name)
	}
	return h.named(err)
}
