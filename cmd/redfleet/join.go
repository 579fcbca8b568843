package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/join"
	"github.com/redfleet/redfleet/systemd"
)

type joinFlags struct {
	options       join.Options
	proxy         joinProxyFlags
	engine        string
	installEngine bool
	yes           bool
	ignore        []string
	timeout       time.Duration
}

func newJoin() *cobra.Command {
	var j joinFlags
	cmd := &cobra.Command{
		Use:   "join --key FILE | --proxy",
		Short: "Make this machine a member of a fleet, or give it a proxy",
		Long: `Makes this machine a member of a fleet, in one command, as root: looks at the key, Consul, the token's rights,
the name and the address, and at the machine itself (redfleet preflight), before it writes anything; installs
key, token, agent.toml and, with --coordinator, coordinator.toml into /etc/redfleet; starts the daemons, and
waits until the fleet sees the machine. No Redis is started before a spec asks for one.

The node's name is the host name, its address the one that Consul's agent advertises, where they are not
given. Where a file is there and says something else, it is refused; --force replaces it and keeps the old one
beside. Settings of agent.toml that join does not touch stay. Run again, it goes on where it was cut off.

Behind a 1:1 NAT, give the outside address with --address and the machine's own with --bind. The machine must be
able to reach its own outside address.

A machine without Redis or Valkey: --install-engine has apt install it, in a systemd unit of its own, with the
distribution's own Redis units masked so that nothing starts on 6379.

With --proxy the machine runs a proxy too. Without --key that is all it gets: an application's machine has no
fleet key and no agent. --virtual-address has keepalived give one address to one of several such machines at a
time; its file is /etc/redfleet/keepalived.conf, and /etc/keepalived is left alone.

A proxy needs a proxy key for groups with named users or TLS. On a node that has the fleet key, join derives
it. Elsewhere, create it with redfleet key proxy and pass it with --proxy-key.

For a Consul behind TLS or a proxy set its own variables: CONSUL_CACERT, CONSUL_CLIENT_CERT, CONSUL_CLIENT_KEY,
CONSUL_TLS_SERVER_NAME, CONSUL_HTTP_AUTH.

Exit codes: 0 the machine is a member · 1 refused · 3 preflight found an error · 5 another machine has the name
· 6 Consul cannot be reached, or a daemon did not report in time.`,
		Example: `  redfleet join --key fleet.key --consul 127.0.0.1:8500
  redfleet join --key fleet.key --token-file agent-n1.token --node n1 --address 10.0.0.11 --install-engine
  redfleet join --key fleet.key --coordinator --coordinator-token-file coordinator.token --token-file agent-n1.token
  redfleet join --key fleet.key --proxy --virtual-address 10.0.0.10 --install-keepalived
  redfleet join --proxy --fleet shop --local --proxy-key proxy.key --proxy-token-file proxy-app1.token`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := j.settleProxy(cmd); err != nil {
				return err
			}
			if err := j.settle(); err != nil {
				return err
			}
			r := joining{flags: j, in: cmd.InOrStdin(), out: cmd.OutOrStdout(), tell: func(text string) {
				_, _ = fmt.Fprintln(cmd.ErrOrStderr(), text) // nowhere to report an error
			}}
			return r.run(cmd.Context())
		},
	}
	j.bind(cmd)
	return cmd
}

func (j *joinFlags) bind(cmd *cobra.Command) {
	f, o := cmd.Flags(), &j.options
	j.proxy.bind(cmd)
	f.StringVar(&o.KeyFile, "key", "", "`FILE` with the fleet's key, as redfleet init made it, or with this machine's own (redfleet key machine)")
	f.StringVar(&o.Consul, "consul", "", "`ADDRESS` of Consul, host:port or URL (default 127.0.0.1:8500)")
	f.StringVar(&o.TokenFile, "token-file", "", "`FILE` with the Consul token of this node's agent")
	f.StringVar(&o.Fleet, "fleet", "", "`NAME` of the fleet (default: as the key says)")
	f.StringVar(&o.Node, "node", "", "`NAME` of this node (default: the host name)")
	f.StringVar(&o.Address, "address", "", "`ADDRESS` at which the other nodes reach this one (default: as Consul's agent advertises)")
	f.StringVar(&o.Bind, "bind", "", "local `ADDRESS` to listen on, if --address belongs to a 1:1 NAT in front of this machine")
	f.BoolVar(&o.Coordinator, "coordinator", false, "run a coordinator on this machine too")
	f.StringVar(&o.CoordinatorToken, "coordinator-token-file", "", "`FILE` with the coordinator's Consul token (default: the agent's)")
	f.StringVar(&j.engine, "engine", "", "`ENGINE` that this machine needs: redis or valkey (default: any)")
	f.BoolVar(&j.installEngine, "install-engine", false, "install the engine through apt where it is missing")
	f.StringArrayVar(&j.ignore, "ignore", nil, "`NAME` of a preflight check whose error does not count; repeatable")
	f.BoolVar(&o.Force, "force", false, "replace files that say something else, and keep them beside")
	f.BoolVar(&j.yes, "yes", false, "do not ask: install the engine, and keepalived, where they are missing")
	f.DurationVar(&j.timeout, "timeout", time.Minute, "how long to wait for the daemons' first reports, `TIME` as in 30s")
	choices(cmd, "engine", fleet.Engines())
	choices(cmd, "ignore", preflight.Names())
}

// settle validates the flags and requires root.
func (j *joinFlags) settle() error {
	switch {
	case j.options.KeyFile == "" && !j.proxy.wanted:
		return usagef("which fleet to join is not known: name its key with --key FILE (redfleet init makes one)")
	case j.engine != "" && !slices.Contains(fleet.Engines(), j.engine):
		return usagef("unknown engine %q%s; known are %s", j.engine, didYouMean(j.engine, fleet.Engines()), strings.Join(fleet.Engines(), ", "))
	}
	for _, name := range j.ignore {
		if !slices.Contains(preflight.Names(), name) {
			return usagef("unknown check %q%s; known are %s", name, didYouMean(name, preflight.Names()), strings.Join(preflight.Names(), ", "))
		}
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("it writes to /etc/redfleet and starts services: run it as root, as in: sudo %sredfleet join …", preserved(os.Environ()))
	}
	return nil
}

// preserved returns the sudo option that keeps Consul's environment variables, if any are set.
func preserved(environment []string) string {
	var names []string
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		if value != "" && slices.Contains(consul.Variables(), name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "--preserve-env=" + strings.Join(names, ",") + " "
}

// joining is one run of join.
type joining struct {
	flags joinFlags
	in    io.Reader
	out   io.Writer
	tell  func(string)
}

func (r joining) run(ctx context.Context) error {
	o := r.flags.options
	var err error
	if o.Environment, err = consul.ReadEnvironment(); err != nil {
		return err
	}
	// Run the checks with the environment that the daemons will have.
	if err := consul.ForgetEnvironment(); err != nil {
		return err
	}
	o.Tell = func(err error) { r.tell(fmt.Sprintf("%v; asking again for up to %s", err, consul.Patience)) }
	plan, err := join.Prepare(ctx, o)
	if errors.Is(err, join.ErrTaken) {
		return &exitError{exitLocked, err}
	}
	if err != nil {
		return err
	}
	a := plan.Agent
	r.tell(fmt.Sprintf("fleet %s, node %s at %s (%s), Consul at %s", a.Fleet, a.Node, a.Address, plan.AddressFrom, a.Consul.Address))
	for _, note := range plan.Notes {
		r.tell("note: " + note)
	}
	units, err := systemd.Dial(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	if err := plan.Installed(ctx, units); err != nil {
		return err
	}
	keepalived, err := r.keepalivedToInstall(plan)
	if err == nil && !plan.Alone {
		err = r.readyNode(ctx, plan, units)
	}
	if err == nil && keepalived {
		err = join.InstallKeepalived(ctx, units, r.tell)
	}
	if err != nil {
		return err
	}
	return r.carryOut(ctx, plan, units)
}

// readyNode runs preflight and installs the engine if needed.
func (r joining) readyNode(ctx context.Context, plan *join.Plan, units *systemd.Manager) error {
	missing, err := r.engineToInstall(ctx, plan)
	if err != nil {
		return err
	}
	if err := r.preflight(ctx, plan, missing != ""); err != nil {
		return err
	}
	if missing != "" {
		found, err := join.InstallEngine(ctx, units, missing, r.tell)
		if err != nil {
			return err
		}
		r.tell("installed " + found.String())
	}
	return nil
}

// carryOut writes the files, starts the daemons and waits for them to report.
func (r joining) carryOut(ctx context.Context, plan *join.Plan, units *systemd.Manager) error {
	if err := plan.Write(ctx); err != nil {
		return err
	}
	for _, f := range plan.Files {
		kept := ""
		if f.Backup != "" {
			kept = "; what was there is " + f.Backup
		}
		r.tell("wrote " + f.Path + kept)
	}
	if err := plan.Start(ctx, units); err != nil {
		return err
	}
	r.tell("started " + strings.Join(plan.Daemons(), ", "))
	limited, cancel := context.WithTimeout(ctx, r.flags.timeout)
	defer cancel()
	if err := plan.Await(limited, units, r.tell); err != nil {
		return err
	}
	if plan.Proxy != nil {
		if _, err := io.WriteString(r.out, served(plan)); err != nil || plan.Alone {
			return err
		}
	}
	a := plan.Agent
	_, err := fmt.Fprintf(r.out, "node %s is a member of fleet %s, at %s\n", a.Node, a.Fleet, a.Address)
	r.tell(fmt.Sprintf("next: redfleet apply fleet.toml once all its nodes have joined; then redfleet status --fleet %s", a.Fleet))
	return err
}

// engineToInstall returns the engine to install with apt, or "". A missing engine that will not be
// installed requires --ignore engine.
func (r joining) engineToInstall(ctx context.Context, plan *join.Plan) (string, error) {
	paths := map[string]string{fleet.EngineRedis: plan.Agent.RedisServer, fleet.EngineValkey: plan.Agent.ValkeyServer}
	missing, err := join.MissingEngine(ctx, r.flags.engine, fleet.Engines(), paths)
	switch {
	case err != nil || missing == "":
		return "", err
	case r.flags.installEngine, r.flags.yes:
		return missing, nil
	case slices.Contains(r.flags.ignore, "engine"):
		return "", nil
	case !isTerminal(r.in):
		return "", fmt.Errorf("%s is not installed on this machine: add --install-engine to have apt install it, or --ignore engine to join without", missing)
	}
	r.tell(fmt.Sprintf("%s is not installed on this machine. Install it through apt now? [y/N]", missing))
	if !saidYes(r.in) {
		return "", fmt.Errorf("%s is not installed; nothing was changed", missing)
	}
	return missing, nil
}

// preflight checks the host, ignoring checks that fail only because it has not joined yet.
func (r joining) preflight(ctx context.Context, plan *join.Plan, installs bool) error {
	a := plan.Agent
	in, closeClients, err := preflight.Assemble(ctx, preflight.Options{
		ConfigFile: filepath.Join(join.Etc, "agent.toml"), Agent: &a, Access: &plan.Access,
	})
	if err != nil {
		return err
	}
	defer closeClients()
	passed := []string{"config", "rights"}       // join creates and checks these itself
	if in.World == nil || in.World.Spec == nil { // an agent's token may not read the spec, and a new fleet has none
		passed = append(passed, "spec")
	}
	if installs {
		passed = append(passed, "engine")
	}
	d := preflight.Run(ctx, in, slices.Concat(r.flags.ignore, a.PreflightIgnore, passed))
	for _, c := range d.Checks {
		if c.Status != preflight.Error && c.Status != preflight.Warning {
			continue
		}
		r.tell(fmt.Sprintf("%s: %s: %s", c.Status, c.Name, c.Found))
		if c.Do != "" {
			r.tell("  do: " + c.Do)
		}
	}
	if !d.OK {
		return &exitError{exitCheckFailed, fmt.Errorf("this machine cannot carry an instance as it is (%s); nothing was changed. Mend it, or pass a check over with --ignore NAME",
			count(d.Errors, "error"))}
	}
	return nil
}
