package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// gateTimeout is how long an upgrade waits for the fleet to be healthy.
const gateTimeout = time.Minute

// install installs the staged packages.
func (r *run) install(ctx context.Context, h *host) error {
	var masked, names []string
	for _, p := range h.plan.packages {
		names = append(names, "./"+p.stagedName())
		if p.engine() != "" {
			masked = append(masked, engine.DistributionUnits(p.engine())...)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return r.runStep(ctx, h, h.changePackages(), nil, "install", append([]string{strings.Join(masked, " ")}, names...)...)
}

// update changes a serving host. An upgrade needs a healthy fleet before and after it. A host with a stopped daemon
// is not checked before, because the new package may be the fix.
func (r *run) update(ctx context.Context, h *host) error {
	if !h.plan.upgrade {
		return r.join(ctx, h)
	}
	before, err := r.load(ctx)
	if err != nil {
		return err
	}
	gated := before.Spec != nil && !r.request.SkipGate
	if gated && h.facts.runsAll(h.Roles) {
		if err := r.healthGate(ctx); err != nil {
			return admin.WithCode(admin.ExitHalted, fmt.Errorf("not upgraded, because the fleet is not healthy; fix that, or add --skip-health-gate:\n%w", err))
		}
	}
	if err := r.install(ctx, h); err != nil {
		return err
	}
	if err := r.join(ctx, h); err != nil || !gated {
		return err
	}
	err = r.step(h.Name, "verify that the fleet is healthy", func() error {
		if err := poll(ctx, gateTimeout, func() error { return r.requireRestarted(ctx, h, before) }); err != nil {
			return err
		}
		return r.healthGate(ctx)
	})
	if err != nil {
		return admin.WithCode(admin.ExitHalted, fmt.Errorf("%w\nthe remaining hosts were not upgraded", err))
	}
	return nil
}

// healthGate waits until the fleet is healthy, apart from full memory. The spec may raise maxmemory, and is applied only
// after the upgrade.
func (r *run) healthGate(ctx context.Context) error {
	state, err := r.load(ctx)
	if err != nil {
		return err
	}
	isFull := func(group string) bool { return len(assess.FullMasters(state, group)) > 0 }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(state.Groups)), isFull) {
		return r.verify(ctx, gateTimeout)
	}
	return poll(ctx, gateTimeout, func() error {
		return r.failedChecks(ctx, admin.Waiting{Timeout: gateTimeout},
			func(c fleet.Check) bool { return c.Name == assess.CheckWritable && isFull(c.Group) })
	})
}

// requireRestarted returns an error unless the host's daemons are running again and its agent has reported since.
func (r *run) requireRestarted(ctx context.Context, h *host, before fleet.State) error {
	now := host{ssh: h.ssh, sudo: h.sudo, sudoInput: h.sudoInput}
	if err := r.readFacts(ctx, &now); err != nil {
		return err
	}
	for _, role := range daemonRoles() {
		if unit := unitOf(role); h.Has(role) && h.facts.runs(unit) && !now.facts.runs(unit) {
			return fmt.Errorf("%s is not running; see journalctl -u %[1]s", unit)
		}
	}
	state, err := r.load(ctx)
	if record := state.Reports[h.Name]; err == nil && h.facts.runs(join.AgentUnit) &&
		(!record.Alive || record.Report.Boot == before.Reports[h.Name].Report.Boot) {
		return errors.New("the upgraded agent has not reported; see journalctl -u " + join.AgentUnit)
	}
	return err
}

// verify waits until all checks pass, and otherwise returns those that fail.
func (s *session) verify(ctx context.Context, timeout time.Duration) error {
	state, err := s.load(ctx)
	if err != nil {
		return err
	}
	if len(specOf(state).Groups) == 0 {
		return poll(ctx, min(timeout, gateTimeout), func() error { return s.verifyWithoutGroups(ctx) })
	}
	return s.failedChecks(ctx, admin.Waiting{Wait: true, Timeout: timeout}, func(fleet.Check) bool { return false })
}

// failedChecks returns the checks that fail and are not ignored.
func (s *session) failedChecks(ctx context.Context, wait admin.Waiting, ignored func(fleet.Check) bool) error {
	client, err := s.admin()
	if err != nil {
		return err
	}
	verdict, err := inspect.Verify(ctx, client, inspect.VerifyRequest{Waiting: wait}, s.ui)
	if verdict == nil || err == nil {
		return err
	}
	var failed []error
	for _, c := range slices.DeleteFunc(verdict.Failed(), ignored) {
		failed = append(failed, errors.New(strings.TrimPrefix(c.Group+": "+c.Name+": "+c.Seen, ": ")))
	}
	if len(failed) == 0 && len(verdict.Failed()) > 0 {
		return nil
	}
	return admin.WithCode(admin.ExitCheckFailed, errors.Join(failed...))
}

// proxySecrets has patterns for the secrets of a proxy in /etc/redfleet.
const proxySecrets = "proxy.token* proxy.key* proxy.tls.key proxy.*.password"

// secretsOf returns the units of a role and patterns for its secrets in /etc/redfleet.
func secretsOf(role string) (units, files string) {
	if role == specfile.RoleProxy {
		return join.AddressUnit + " " + join.ProxyUnit, proxySecrets
	}
	return join.CoordinatorUnit, "coordinator.token* vault.token notify.* backup.* fleet.key.*"
}

// join brings the host's daemons in line with its roles.
func (r *run) join(ctx context.Context, h *host) error {
	for _, role := range h.plan.disable {
		units, secrets := secretsOf(role)
		if err := r.runStep(ctx, h, changeDisable(role), nil, "disable", units, secrets); err != nil {
			return err
		}
	}
	if !h.plan.join {
		return r.reloadExemptions(ctx, h)
	}
	input, err := r.joinInput(h.Host, h.facts)
	if err != nil {
		return err
	}
	all := inheritedFiles(h, r.all)
	exemptions, err := r.exemptionsAfter(h, all)
	if err != nil {
		return err
	}
	maps.Copy(all, exemptions)
	maps.Copy(all, input.files)
	if agent, differs := agentSettings(h.Host, h.facts); differs {
		all[join.Etc+"/agent.toml"] = file{[]byte(specfile.CommentedAgent(agent)), true}
	}
	if zone, differs := proxyZone(h.Host, h.facts); differs {
		all[proxyZoneFile] = file{zone, true}
	}
	if h.plan.nodeKey {
		all[fleetKeyFile] = input.files["key"]
		if err := r.step(h.Name, changeNodeKey, func() error { return r.prepareNodeKey(ctx, h) }); err != nil {
			return err
		}
	}
	if len(input.command) == 0 {
		all[joinSumFile] = file{[]byte(input.sum() + "\n"), true}
	}
	return r.step(h.Name, h.changeJoin(), func() (err error) {
		if input.consulToken != "" {
			if err := h.consul.SetAgentToken(ctx, input.consulToken); err != nil {
				return err
			}
			if self, _ := h.consul.Self(ctx); self.Require(consul.MinVersionForDNSToken) != nil {
				r.ui.Progress(h.Name + ": note: Consul DNS answers nothing, because Consul is older than " + consul.MinVersionForDNSToken)
			} else if err := h.consul.SetDNSToken(ctx, input.consulToken); err != nil {
				return err
			}
		}
		if h.plan.dataDir {
			if _, err := h.run(ctx, nil, "data_dir", h.DataDir); err != nil {
				return err
			}
		}
		if len(input.command) == 0 {
			_, err = h.run(ctx, all.archive(), "refresh")
		} else {
			args := slices.Concat([]string{input.sum(), strings.Join(r.withAdoptedEngines(h, input.engines), " ")}, input.command)
			// join would try its peers' old addresses. checkPorts has tried the new ones.
			if h.Has(specfile.RoleNode) && slices.ContainsFunc(r.all, (*host).moves) {
				args = append(args, "--ignore", "reachable")
			}
			_, err = h.run(ctx, all.archive(), "join", args...)
		}
		return err
	})
}

// prepareNodeKey waits until the node has saved its groups' secrets in a form that its node key decrypts.
func (r *run) prepareNodeKey(ctx context.Context, h *host) error {
	client, err := r.admin(h.Name)
	if err != nil {
		return err
	}
	request := param.Defaults[security.KeyMachineRequest]()
	request.Nodes = []string{h.Name}
	if request.Dir, err = os.MkdirTemp(r.secretPath(""), ".key-"); err != nil {
		return err
	}
	_, err = security.KeyMachine(ctx, client, request, r.ui)
	return errors.Join(err, os.RemoveAll(request.Dir))
}

// fixKernel applies the kernel settings that preflight recommends.
func (r *run) fixKernel(ctx context.Context) error {
	return each(r.where(func(h *host) bool { return r.request.FixKernel && h.Has(specfile.RoleNode) }), func(h *host) error {
		return r.runStep(ctx, h, "fix the kernel settings", nil, "fix_kernel")
	})
}
