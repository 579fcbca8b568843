package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	retryInterval = time.Second
	engineAdvice  = "install the previous engine version again and hold its package, or upgrade the group through its spec first"
)

// await retries check, and reports what it waits for. limit does not expire while a server is loading or syncing.
func (m *maintenance) await(ctx context.Context, limit time.Duration, check func() error) error {
	began, shown := time.Now(), ""
	for reported := began; ; {
		err := check()
		if err == nil || ctx.Err() != nil || time.Since(began) > limit && !m.advancing(ctx, limit) {
			return err
		}
		if line, _, _ := strings.Cut(err.Error(), "\n"); line != shown && time.Since(reported) > progressInterval {
			m.ui.Progress("waiting: " + line)
			shown, reported = line, time.Now()
		}
		if err := ctxtime.Sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// advancing reports whether a server of the host in maintenance has made progress within limit.
func (m *maintenance) advancing(ctx context.Context, limit time.Duration) bool {
	state, err := m.fleetState(ctx)
	node := m.run.Current.Host
	state.Reports = map[string]fleet.ReportRecord{node: state.Reports[node]}
	return err == nil && state.AdvancedWithin(limit)
}

// gate is await for a condition that should hold already.
func (m *maintenance) gate(ctx context.Context, check func() error) error {
	if err := m.await(ctx, min(m.request.Timeout, gateTimeout), check); err != nil {
		return admin.WithCode(admin.ExitHalted, fmt.Errorf("the fleet is not healthy:\n%w", err))
	}
	return nil
}

// checkHosts returns an error unless the daemons and the Consul servers of all hosts but except are running.
func (m *maintenance) checkHosts(ctx context.Context, except specfile.Host, reboot bool) error {
	err := errors.Join(m.eachMaintained(func(h *maintainedHost) error {
		if h.Name == except.Name {
			return nil
		}
		state, err := m.observe(ctx, h)
		return cmp.Or(err, h.named(state.whyNotUp()))
	})...)
	if err != nil {
		return err
	}
	return m.checkConsul(ctx, except, reboot)
}

func (m *maintenance) checkConsul(ctx context.Context, except specfile.Host, reboot bool) error {
	if err := m.chooseEntry(ctx); err != nil {
		return err
	}
	// Consul may have forgotten a dead server that hosts.toml lists.
	if others := m.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) && h.Name != except.Name }); len(others) > 0 {
		if err := m.entry.consul.RequireVoters(ctx, namesOf(others)); err != nil {
			return err
		}
	}
	health, err := m.consulHealth(ctx)
	if err != nil {
		return err
	}
	return maintain.CheckConsul(health, except.Name, except.Address, reboot)
}

func (m *maintenance) consulHealth(ctx context.Context) (fleet.ConsulHealth, error) {
	client, err := m.operatorConsul()
	if err != nil {
		return fleet.ConsulHealth{}, err
	}
	health, err := client.Health(ctx)
	return *cmp.Or(health, &fleet.ConsulHealth{}), err
}

// checkFleet returns an error unless all hosts are running and reporting, and checkGroups passes.
func (m *maintenance) checkFleet(ctx context.Context, ignored ...string) error {
	if err := m.checkHosts(ctx, specfile.Host{}, false); err != nil {
		return err
	}
	state, err := m.load(ctx)
	if err != nil {
		return err
	}
	for _, h := range m.all {
		if h.Has(specfile.RoleNode) && !state.Reports[h.Name].Alive {
			return fmt.Errorf("%s: the agent is not reporting", h.Name)
		}
		if proxy, known := state.Proxies[h.Name]; h.Has(specfile.RoleProxy) && known && !proxy.Alive {
			return fmt.Errorf("%s: the proxy is not reporting", h.Name)
		}
	}
	return m.checkGroups(ctx, state, ignored...)
}

// checkGroups returns an error if a rollout is open, or a check of verify fails that is not ignored.
func (m *maintenance) checkGroups(ctx context.Context, state fleet.State, ignored ...string) error {
	if admin.IsLeaderless(state) {
		return errors.New(admin.NoLeader)
	}
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationRollout { // a drain would halt it
			return fmt.Errorf("rollout %s has not completed; see: redfleet operations", op.ID)
		}
	}
	// A fleet may have no groups, and a reboot is the remedy for an old binary.
	ignored = append(ignored, fleetstatus.CheckSpec, fleetstatus.CheckBinaries)
	client, err := m.admin()
	if err != nil {
		return err
	}
	verdict, err := inspect.Verify(ctx, client, param.Defaults[inspect.VerifyRequest](), admin.Unattended{})
	if verdict == nil {
		return err
	}
	var failed []error
	for _, c := range verdict.Failed() {
		if !slices.Contains(ignored, c.Name) {
			failed = append(failed, errors.New(strings.TrimPrefix(c.Group+": "+c.Name+": "+c.Seen, ": ")))
		}
	}
	return errors.Join(failed...)
}

// checkEngines returns an error if the host's instances must not restart with the installed engines.
func (m *maintenance) checkEngines(ctx context.Context, h *maintainedHost, state fleet.State, before []maintain.Engine) error {
	installed, err := h.installedEngines(ctx)
	if err != nil {
		return h.named(err)
	}
	if err := maintain.CheckEngines(state, h.Name, before, installed); err != nil {
		return &admin.Error{Code: admin.ExitHalted, Err: h.named(err), Next: engineAdvice}
	}
	return nil
}

// checkDrainable returns an error if a group cannot do without the host.
func checkDrainable(state fleet.State, h *maintainedHost) error {
	if !h.Has(specfile.RoleNode) {
		return nil
	}
	if refused := drain.Refusals(state, h.Name, nil); len(refused) > 0 {
		return admin.WithCode(admin.ExitHalted, fmt.Errorf("%s cannot be drained: %s", h.Name, strings.Join(refused, "; ")))
	}
	return nil
}

// checkPlan finds what would stop the run at a later host. It needs a healthy fleet without a drain of this run.
func (m *maintenance) checkPlan(ctx context.Context, state fleet.State) error {
	health, err := m.consulHealth(ctx)
	if err != nil {
		return err
	}
	pending := m.run.Pending(namesOf(m.all))
	return errors.Join(m.eachMaintained(func(h *maintainedHost) error {
		if !slices.Contains(pending, h.Name) {
			return nil
		}
		if err := maintain.CheckConsul(health, h.Name, h.Address, m.reboot != maintain.RebootNever); err != nil {
			return &admin.Error{Code: admin.ExitHalted, Err: err, Next: "give Consul three healthy servers, or omit the reboot flag"}
		}
		return cmp.Or(checkDrainable(state, h), m.checkEngines(ctx, h, state, maintain.EnginesOn(state, h.Name)))
	})...)
}

// checkNotLocal refuses to reboot the host on which this process runs.
func (m *maintenance) checkNotLocal(ctx context.Context) error {
	own, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // only Linux has it
	if m.reboot == maintain.RebootNever || len(own) == 0 {
		return nil
	}
	return errors.Join(m.eachMaintained(func(h *maintainedHost) error {
		if !h.holdsLock() {
			return nil
		}
		state, err := m.observe(ctx, h)
		if err == nil && state.BootID == strings.TrimSpace(string(own)) {
			return &admin.Error{Code: admin.ExitFailed, Err: fmt.Errorf("this command is running on %s, whose reboot would end it", h.Name),
				Next: "run it on a computer outside the fleet, or omit the reboot flag"}
		}
		return err
	})...)
}
