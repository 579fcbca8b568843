// Package deploy brings the hosts of a fleet to the state that hosts.toml and the spec describe, over SSH. It reads
// each host's state, plans the changes, and checks all hosts before it changes any. On the hosts it runs the steps in
// host.sh and `redfleet join`. It reaches Consul through the SSH connections, so that the management token is never
// stored on a host.
package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Request is the request of [Deploy].
type Request struct {
	Access
	admin.FleetCreation
	DryRun    bool          `flag:"dry-run" help:"check the hosts and show the changes without making them"`
	Yes       bool          `flag:"yes" help:"skip the confirmation prompts for replacing hosts, removing roles and risky changes of the spec"`
	SkipGate  bool          `flag:"skip-health-gate" help:"upgrade redfleet even if the fleet is not healthy"`
	Revert    bool          `flag:"revert-changes" help:"deploy even if that undoes manual edits, or changes that this copy has not seen"`
	Rotate    bool          `flag:"rotate-secrets" help:"also replace the keys, tokens and passwords that a removed host may know"`
	FixKernel bool          `flag:"fix-kernel" help:"apply the kernel settings that preflight recommends, and persist them"`
	Timeout   time.Duration `flag:"timeout" default:"15m" help:"maximum time to wait for a replacement, and for the spec to be verified"`

	ConvertLogStore bool `flag:"convert-consul-log" help:"convert Consul's servers from the WAL log store to BoltDB"`
	UpdatePolicies  bool `flag:"update-policies" help:"replace the rules of redfleet's policies in an existing Consul"`
}

// run is one run of Deploy.
type run struct {
	*session
	request Request
	result  *Result
	// formed is set if Consul had a leader at the start. members and state are empty unless it could be read.
	formed  bool
	members map[string]consul.Member
	state   fleet.State
	history []revisions.Revision
	// portNotes names the ports that new groups get instead of the default ones.
	portNotes []string
	// consulVersion is that of the running Consul, which new hosts get too.
	consulVersion string
	// record is set once it has been written.
	record record
}

// Deploy installs, changes or upgrades the fleet in a directory.
func Deploy(ctx context.Context, caller admin.Caller, request Request, ui admin.UI) (*Result, error) {
	if request.Timeout <= 0 {
		return nil, admin.Usagef("--timeout is %s; it must be a positive duration, such as 30m", request.Timeout)
	}
	if !request.Rotate {
		return deploy(ctx, caller, request, ui, func(*run, context.Context) error { return nil })
	}
	if request.DryRun {
		return nil, admin.Usagef("--rotate-secrets cannot be combined with --dry-run")
	}
	if !request.Yes && !ui.Confirm(ctx, admin.Question{Text: rotationQuestion}) {
		return nil, admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
	}
	var result *Result
	var notes []string
	for i, step := range rotation() {
		ui.Progress(fmt.Sprintf("rotating the secrets: step %d of %d", i+1, len(rotation())))
		var err error
		if result, err = deploy(ctx, caller, request, ui, step); err != nil {
			return nil, err
		}
		notes = append(notes, slices.DeleteFunc(result.Notes, func(note string) bool { return slices.Contains(notes, note) })...)
	}
	result.Changed, result.Notes = true, append([]string{}, notes...)
	return result, nil
}

// deploy performs one deployment, and then calls last.
func deploy(ctx context.Context, caller admin.Caller, request Request, ui admin.UI, last func(*run, context.Context) error) (*Result, error) {
	d, err := openDirectory(request.Dir)
	if err != nil {
		return nil, err
	}
	if err := preflight.CheckNames(d.hosts.IgnoreChecks); err != nil {
		return nil, fmt.Errorf("%s: ignore_checks: %w", d.path(setup.HostsFile), err)
	}
	if err := d.readInputs(ctx); err != nil {
		return nil, err
	}
	r := &run{session: newSession(ctx, d, request.Access, caller, ui), request: request}
	defer r.close()
	defer r.removeStaged(ctx)
	if err := r.check(ctx); err != nil {
		return nil, refusal(err)
	}
	r.result = r.describe()
	if err := r.offerPolicyUpdates(ctx); err != nil {
		return nil, refusal(err)
	}
	if request.DryRun {
		r.result.Notes = append(r.result.Notes, r.risks()...)
		return r.result, r.planSpec(ctx)
	}
	if err := r.confirm(ctx); err != nil {
		return nil, err
	}
	for _, phase := range []func(*run, context.Context) error{(*run).prepareHosts, (*run).completeConsul, (*run).joinHosts, (*run).updateHosts,
		(*run).applySettings, (*run).convertLogStores, (*run).fixKernel, (*run).recheckRevisions, (*run).applySpec, last} {
		if err := phase(r, ctx); err != nil {
			return nil, interrupted(err, r.result.Changed)
		}
	}
	return r.result, nil
}

// interrupted describes an error after the checks. The commands that deploy runs speak only of their own changes.
func interrupted(err error, changed bool) error {
	next := "fix the cause, and run the same command again; it continues where it stopped"
	if known, ok := errors.AsType[*admin.Error](err); ok && known.Next != "" {
		next = known.Next
	}
	if changed {
		next = "this error is about the last step only, and earlier steps may have changed the hosts; " + next
	}
	return &admin.Error{Code: admin.ExitCode(err), Err: err, Next: next}
}

// check inspects all hosts and plans their changes. Apart from staging the packages, it changes nothing.
func (r *run) check(ctx context.Context) error {
	r.ui.Progress("connecting to " + r.hostNames())
	if r.managesConsul() {
		if err := r.loadConsulSecrets(time.Now()); err != nil {
			return err
		}
	}
	if err := r.inspect(ctx, r.all); err != nil {
		return err
	}
	if r.managesConsul() {
		r.adoptGossipKey(r.all)
	}
	if err := each(r.all, func(h *host) (err error) { h.plan, err = r.planHost(h.Host, h.facts); return err }); err != nil {
		return err
	}
	if err := r.readConsul(ctx); err != nil {
		return err
	}
	if err := r.completeSpec(); err != nil {
		return err
	}
	if !r.formed {
		if err := r.checkQuorum(); err != nil {
			return err
		}
	}
	if err := cmp.Or(r.checkRevisions(), r.checkManualEdits(), r.checkSecure(), each(r.all, r.checkNames)); err != nil {
		return err
	}
	keepsVersion := r.where(func(h *host) bool { return h.plan.own().name == "" })
	if err := each(keepsVersion, func(h *host) error { return checkVersion(h, h.plan.settings, r.state) }); err != nil {
		return err
	}
	if err := each(r.all, func(h *host) error { return cmp.Or(r.planMove(h), r.checkVacated(ctx, h)) }); err != nil {
		return err
	}
	if err := r.planLogStores(); err != nil {
		return err
	}
	staging := each(r.all, func(h *host) error { return r.stage(ctx, h) })
	if err := errors.Join(staging, r.checkPorts(ctx)); err != nil {
		for _, note := range r.hostNotes() {
			r.ui.Progress("warning: " + note)
		}
		return &admin.Error{Code: admin.ExitCheckFailed, Err: err, Next: r.adoptAdvice()}
	}
	return nil
}

// readConsul reads Consul's members and the fleet's records, as far as they exist. It plans a restart of isolated agents.
func (r *run) readConsul(ctx context.Context) (err error) {
	defer func() {
		for _, h := range r.where(func(h *host) bool { return h.facts.runs(consulUnit) && r.managesConsul() }) {
			h.isolated = h.isolated || len(r.members) > 0 && !r.members[h.Name].Alive
			if h.isolated {
				h.plan.consul, h.plan.consulServers, h.plan.join = true, false, !h.plan.manual
			}
		}
	}()
	if err := cmp.Or(r.findIsolated(ctx), r.findEntry(r.all)); err != nil || r.entry == nil {
		return err
	}
	if !r.managesConsul() {
		if err := each(r.all, func(h *host) error { return r.checkExistingConsul(ctx, h) }); err != nil {
			return err
		}
		r.formed = true
		if err := r.readFleet(ctx); err != nil || r.state.Spec != nil {
			return err
		}
		return r.request.CheckConsul(ctx, r.entry.consul, r.Fleet)
	}
	r.formed = true
	if self, err := r.entry.consul.Self(ctx); err == nil {
		r.consulVersion, _, _ = strings.Cut(self.Version, "+")
	}
	// An interrupted first run leaves a Consul without a management token.
	r.members, err = r.entry.consul.Members(ctx)
	if errors.Is(err, consul.ErrDenied) {
		return nil
	} else if err == nil {
		err = r.readFleet(ctx)
	}
	if errors.Is(err, consul.ErrDenied) { // grant explains an outdated operator token
		return nil
	}
	return err
}

// readFleet reads the fleet's records, and refuses a fleet that must be upgraded through 0.6.0.
func (r *run) readFleet(ctx context.Context) (err error) {
	if r.state, err = r.load(ctx); err != nil {
		return err
	}
	if r.history, err = r.specHistory(ctx); err != nil {
		return err
	}
	return admin.RequireSupportedDaemons(r.state)
}

// removeStaged deletes the uploaded files, also after a failure or an interrupt.
func (r *run) removeStaged(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	// What remains is public, and the next upload replaces it.
	_ = each(r.where(func(h *host) bool { return h.staged }), func(h *host) error { _, err := h.run(ctx, nil, "clean"); return err })
}

// risks describes the changes that take something out of service.
func (r *run) risks() (risks []string) {
	for _, h := range r.all {
		for _, role := range h.plan.disable {
			risks = append(risks, h.Name+" will "+changeDisable(role)+".")
		}
		if r.replacing(h) {
			risks = append(risks, fmt.Sprintf("%s will %s, which is permanently removed from the fleet.", h.Name, changeReplace(h)))
		}
		if r.hosts.Secure && h.facts.runs(join.ProxyUnit) && h.facts.proxy.TLS != fleet.TLSOn {
			risks = append(risks, "The proxy on "+h.Name+" will refuse clients without TLS.")
		}
		if optional := r.hosts.OptionalClientCerts; optional != nil && !*optional && h.facts.proxy.OptionalClientCerts {
			risks = append(risks, "The proxy on "+h.Name+" will refuse TLS clients without a certificate.")
		}
		for _, loss := range h.plan.settings.losses {
			risks = append(risks, h.Name+" will "+loss+".")
		}
		for _, group := range r.endedExemptions(h.Host, h.facts) {
			risks = append(risks, "The proxy on "+h.Name+" will no longer exempt group "+group+" from TLS.")
		}
	}
	return risks
}

// confirm asks before a run with risks.
func (r *run) confirm(ctx context.Context) error {
	risks := r.risks()
	if len(risks) == 0 || r.request.Yes || r.ui.Confirm(ctx, admin.Question{Text: strings.Join(risks, "\n") + "\nContinue?"}) {
		return nil
	}
	return admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
}

// prepareHosts installs the packages and starts Consul wherever that disturbs nothing.
func (r *run) prepareHosts(ctx context.Context) error {
	if err := r.saveSecrets(); err != nil {
		return err
	}
	if err := cmp.Or(r.reassignNames(ctx), r.writeRecord(ctx)); err != nil {
		return err
	}
	return each(r.all, func(h *host) (err error) {
		if h.moves() {
			err = r.beginMove(ctx, h)
		}
		if err == nil && !h.plan.upgrade {
			err = r.install(ctx, h)
		}
		if err == nil && h.plan.consul && !h.runsConsul() {
			err = r.startConsul(ctx, h)
		}
		return err
	})
}

// joinHosts creates the tokens, joins the hosts that run no daemon yet, and replaces dead hosts.
func (r *run) joinHosts(ctx context.Context) error {
	replacing := r.where(r.replacing)
	granted, err := r.grant(ctx, r.request.UpdatePolicies)
	if err != nil {
		return fmt.Errorf("creating Consul's policies and tokens: %w", err)
	}
	r.result.Changed = r.result.Changed || granted
	if err := r.writeEnvironment(); err != nil {
		return err
	}
	if err := r.applySyncSettings(ctx); err != nil {
		return err
	}
	if err := inTurn(r.where((*host).moveIsOpen), func(h *host) error { return r.finishMove(ctx, h) }); err != nil {
		return err
	}
	if err := each(r.where(func(h *host) bool { return !h.facts.serving() }), func(h *host) error { return r.join(ctx, h) }); err != nil {
		return err
	}
	return inTurn(replacing, func(h *host) error { return r.replace(ctx, h) })
}

// updateHosts changes the serving hosts, one at a time. Those that lack a daemon come first, and those that give up a
// role last.
func (r *run) updateHosts(ctx context.Context) error {
	turn := func(h *host) int {
		if h.facts.runsAll(h.Roles) {
			return len(h.plan.disable)
		}
		return -1
	}
	serving := r.where(func(h *host) bool { return h.facts.serving() })
	slices.SortStableFunc(serving, func(a, b *host) int { return turn(a) - turn(b) })
	if err := inTurn(serving, func(h *host) error { return r.update(ctx, h) }); err != nil {
		return err
	}
	return each(r.all, func(h *host) error { return r.dropFormerRoles(ctx, h) })
}

// applySpec applies the spec, and waits until the groups, the proxies and Consul are healthy.
func (r *run) applySpec(ctx context.Context) error {
	client, err := r.admin()
	if err != nil {
		return err
	}
	request := param.Defaults[spec.ApplyRequest]()
	request.File, request.Yes, request.Waiting = r.path(setup.SpecFile), r.request.Yes, admin.Waiting{Wait: true, Timeout: r.request.Timeout}
	request.FleetCreation, request.Adjust = r.request.FleetCreation, r.adjustSpec
	r.ui.Progress("applying " + request.File)
	applied, err := spec.Apply(ctx, client, request, r.ui)
	if err != nil {
		return err
	}
	r.result.addSpec(applied.Changed, applied.Lines, applied.Levels)
	if err := r.saveRevisions(ctx, r.record.Revision); err != nil {
		return err
	}
	if err := poll(ctx, gateTimeout, func() error { return r.describeGroups(ctx) }); err != nil {
		return admin.WithCode(admin.ExitCheckFailed, err)
	}
	if err = r.verify(ctx, r.request.Timeout); err == nil {
		err = r.awaitVoters(ctx, namesOf(r.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) })))
	}
	r.result.Verified = err == nil
	return err
}
