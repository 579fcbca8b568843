package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/systemd"
)

// joinRun is one run of join.
type joinRun struct {
	flags    joinFlags
	in       io.Reader
	out, err io.Writer
	doc      *joinDocument
}

func (r joinRun) progress(text string) { fmt.Fprintln(r.err, text) }

func (r joinRun) run(ctx context.Context) error {
	o := r.flags.options
	var err error
	if o.Environment, err = consul.ReadEnvironment(); err != nil {
		return err
	}
	// Run the checks with the environment that the daemons will have.
	if err := consul.ForgetEnvironment(); err != nil {
		return err
	}
	o.OnRetry = func(err error) { r.progress(fmt.Sprintf("%v; retrying for up to %s", err, consul.RetryWindow)) }
	plan, err := join.Prepare(ctx, o)
	if errors.Is(err, join.ErrTaken) {
		return admin.WithCode(admin.ExitLocked, err)
	}
	if err != nil {
		return err
	}
	a := plan.Agent
	r.doc.Fleet, r.doc.Node, r.doc.Address, r.doc.Daemons = a.Fleet, a.Node, a.Address, plan.Daemons()
	r.progress(fmt.Sprintf("fleet %s, node %s at %s (%s), Consul at %s", a.Fleet, a.Node, a.Address, plan.AddressFrom, a.Consul.Address))
	for _, note := range plan.Notes {
		r.progress("note: " + note)
	}
	units, err := systemd.Dial(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	if err := plan.Installed(ctx, units); err != nil {
		return err
	}
	if r.flags.ifChanged {
		if err := plan.KeepCurrent(ctx, units, join.Etc); err != nil {
			return err
		}
	}
	keepalived, err := r.keepalivedToInstall(plan)
	r.doc.Changed = keepalived || len(plan.ToStart()) > 0 || len(plan.Files) > 0
	if err == nil && !plan.Alone {
		err = r.readyNode(ctx, plan, units)
	}
	if err == nil && keepalived {
		err = join.InstallKeepalived(ctx, units, r.progress)
	}
	if err != nil {
		return err
	}
	return r.install(ctx, plan, units)
}

// readyNode runs preflight, unless there is nothing to change, and installs the engine if needed.
func (r joinRun) readyNode(ctx context.Context, plan *join.Plan, units *systemd.Manager) error {
	missing, err := r.engineToInstall(ctx, plan)
	r.doc.Changed = r.doc.Changed || missing != ""
	if err != nil || !r.doc.Changed {
		return err
	}
	if err := r.preflight(ctx, plan, missing != ""); err != nil {
		return err
	}
	if missing != "" {
		found, err := join.InstallEngine(ctx, units, missing, r.progress)
		if err != nil {
			return err
		}
		r.progress("installed " + found.String())
	}
	return nil
}

// install writes the files, starts the daemons and waits for them to report.
func (r joinRun) install(ctx context.Context, plan *join.Plan, units *systemd.Manager) error {
	if err := plan.Write(ctx); err != nil {
		return err
	}
	for _, f := range plan.Files {
		kept := ""
		if f.Backup != "" {
			kept = "; the previous file is saved as " + f.Backup
		}
		r.doc.Files = append(r.doc.Files, f.Path)
		r.progress("wrote " + f.Path + kept)
	}
	if err := plan.Start(ctx, units); err != nil {
		return err
	}
	if started := plan.ToStart(); len(started) > 0 {
		r.progress("started " + strings.Join(started, ", "))
	} else {
		r.progress("the daemons are up to date; none was restarted")
	}
	limited, cancel := context.WithTimeout(ctx, r.flags.timeout)
	defer cancel()
	if err := plan.Await(limited, units, r.progress); err != nil {
		return err
	}
	if plan.Proxy != nil {
		if _, err := io.WriteString(r.out, describeProxy(plan)); err != nil || plan.Alone {
			return err
		}
	}
	a := plan.Agent
	_, err := fmt.Fprintf(r.out, "node %s is a member of fleet %s, at %s\n", a.Node, a.Fleet, a.Address)
	r.progress(fmt.Sprintf("next: redfleet apply fleet.toml once all its nodes have joined; then redfleet status --fleet %s", a.Fleet))
	return err
}

// engineToInstall returns the engine to install with apt or dnf, or "". A missing engine that will not be
// installed requires --ignore engine.
func (r joinRun) engineToInstall(ctx context.Context, plan *join.Plan) (string, error) {
	paths := map[string]string{fleet.EngineRedis: plan.Agent.RedisServer, fleet.EngineValkey: plan.Agent.ValkeyServer}
	missing, err := join.MissingEngine(ctx, r.flags.engine, fleet.Engines(), paths)
	switch {
	case err != nil || missing == "":
		return "", err
	case r.flags.installEngine, r.flags.yes:
		return missing, nil
	case slices.Contains(r.flags.ignore, "engine"):
		return "", nil
	case !cmdutil.IsTerminal(r.in):
		return "", fmt.Errorf("%s is not installed on this host: add --install-engine to install it with apt or dnf, or --ignore engine to join without it", missing)
	}
	if !cmdutil.Confirmed(r.in, r.err, missing+" is not installed on this host. Install it with apt or dnf now?") {
		return "", fmt.Errorf("%s is not installed; nothing was changed", missing)
	}
	return missing, nil
}

// preflight checks the host, ignoring checks that fail only because it has not joined yet.
func (r joinRun) preflight(ctx context.Context, plan *join.Plan, installs bool) error {
	a := plan.Agent
	in, closeClients, err := preflight.Assemble(ctx, preflight.Options{
		ConfigFile: filepath.Join(join.Etc, "agent.toml"), Agent: &a, Access: &plan.Access,
	})
	if err != nil {
		return err
	}
	defer closeClients()
	passed := []string{"config", "rights"}       // join creates and checks these itself
	if in.State == nil || in.State.Spec == nil { // an agent's token may not read the spec, and a new fleet has none
		passed = append(passed, "spec")
	}
	if installs {
		passed = append(passed, "engine")
	}
	d := preflight.Run(ctx, in, slices.Concat(r.flags.ignore, a.PreflightIgnore, passed))
	for _, result := range d.Checks {
		if result.Status != preflight.Error && result.Status != preflight.Warning {
			continue
		}
		r.progress(fmt.Sprintf("%s: %s: %s", result.Status, result.Name, result.Found))
		if result.Do != "" {
			r.progress("  fix: " + result.Do)
		}
	}
	if !d.OK {
		return admin.WithCode(admin.ExitCheckFailed, fmt.Errorf("this host is not ready to run instances (%s); nothing was changed. Fix the "+
			"errors, or skip a check with --ignore NAME",
			text.Count(d.Errors, "error")))
	}
	return nil
}

// keepalivedToInstall reports whether to install keepalived, prompting if needed.
func (r joinRun) keepalivedToInstall(plan *join.Plan) (bool, error) {
	if _, err := os.Stat(join.Keepalived); !plan.Address || err == nil {
		return false, nil
	}
	switch {
	case r.flags.proxy.installKeepalived, r.flags.yes:
		return true, nil
	case !cmdutil.IsTerminal(r.in):
		return false, fmt.Errorf("the virtual address requires keepalived, but %s is missing: add --install-keepalived to install it with apt or dnf", join.Keepalived)
	}
	if !cmdutil.Confirmed(r.in, r.err, "The virtual address requires keepalived, which is not installed. Install it with apt or dnf now?") {
		return false, errors.New("keepalived is not installed; nothing was changed")
	}
	return true, nil
}

// describeProxy describes the addresses that applications connect to.
func describeProxy(plan *join.Plan) string {
	c := plan.Proxy
	text, host := fmt.Sprintf("proxy %s serves fleet %s, at %s\n", c.Name, c.Fleet, c.Address), c.Address
	if plan.Address {
		host = c.VirtualAddress
	}
	for _, g := range plan.Served {
		if g.Port == 0 {
			text += fmt.Sprintf("  %s: %s\n", g.Group, g.Why)
			continue
		}
		text += fmt.Sprintf("  %s: %s accepts writes, %s reads from replicas\n", g.Group, fleet.Addr{Host: host, Port: g.Port}, fleet.Addr{Host: host, Port: g.ReadPort})
		if g.State == fleet.RouteWrong {
			text += "    currently unavailable: " + g.Why + "\n"
		}
	}
	return text
}
