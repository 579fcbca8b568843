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
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/systemd"
)

// joinDocument is the JSON of `join`.
type joinDocument struct {
	Fleet string `json:"fleet"`
	// Node is the name of the node or, on a host with only a proxy, of the proxy.
	Node    string `json:"node"`
	Address string `json:"address"`
	// Daemons lists the units that were started. Files lists the files that were written.
	Daemons []string `json:"daemons"`
	Files   []string `json:"files"`
}

type joinFlags struct {
	options       join.Options
	proxy         joinProxyFlags
	engine        string
	installEngine bool
	out           cmdutil.Format
	yes           bool
	ignore        []string
	timeout       time.Duration
}

func newJoin() *cobra.Command {
	var j joinFlags
	cmd := &cobra.Command{
		Use:   "join --key FILE | --proxy",
		Short: "Add this host to a fleet as a node, a proxy, or both",
		Long: `Adds this host to a fleet. Run it as root. Before writing anything, it checks the key, Consul, the token's permissions,
the node name and address, and the host itself (redfleet preflight). It then installs the key, the token, agent.toml
and, with --coordinator, coordinator.toml in /etc/redfleet, starts the daemons, and waits for them to report.
Redis is not started until a spec places an instance on the node.

The node name defaults to the host name, and the address to the one that the Consul agent advertises. A conflicting
existing file is an error; --force replaces it and keeps a backup. Unrelated settings in agent.toml are preserved.
If join is interrupted, run it again to resume.

Behind a 1:1 NAT, pass the external address with --address and the local one with --bind. The host must be able to
reach its own external address.

If Redis or Valkey is missing, --install-engine installs it by running apt in a separate systemd unit. The
distribution's Redis units are masked so that nothing starts on port 6379.

--proxy also runs a proxy on the host. Without --key, only the proxy is installed, so an application host needs no
fleet key or agent. With --virtual-address, keepalived assigns a virtual IP address (VIP) to one proxy host at a time.
It uses /etc/redfleet/keepalived.conf and does not modify /etc/keepalived.

A proxy needs a proxy key for groups with named users or TLS. On a node that has the fleet key, join derives
it. Elsewhere, create it with redfleet key proxy and pass it with --proxy-key.

If Consul uses TLS or a reverse proxy, set its environment variables: CONSUL_CACERT, CONSUL_CLIENT_CERT,
CONSUL_CLIENT_KEY, CONSUL_TLS_SERVER_NAME, CONSUL_HTTP_AUTH.

Exit codes: 0 joined · 1 refused · 3 preflight found an error · 5 another host uses the name
· 6 cannot reach Consul, or a daemon did not report in time.`,
		Example: `  redfleet join --key fleet.key --consul 127.0.0.1:8500
  redfleet join --key fleet.key --token-file agent-n1.token --node n1 --address 10.0.0.11 --install-engine
  redfleet join --key fleet.key --coordinator --coordinator-token-file coordinator.token --token-file agent-n1.token
  redfleet join --key fleet.key --proxy --virtual-address 10.0.0.10 --install-keepalived
  redfleet join --proxy --fleet shop --local --proxy-key proxy.key --proxy-token-file proxy-app1.token`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := j.checkProxyFlags(cmd); err != nil {
				return err
			}
			if err := j.checkFlags(); err != nil {
				return err
			}
			r := joinRun{flags: j, in: cmd.InOrStdin(), out: j.out.Text(cmd), doc: &joinDocument{Files: []string{}},
				progress: func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), text) }}
			if err := r.run(cmd.Context()); err != nil {
				return err
			}
			return j.out.Print(cmd, r.doc, nil)
		},
	}
	j.bind(cmd)
	return cmd
}

func (j *joinFlags) bind(cmd *cobra.Command) {
	f, o := cmd.Flags(), &j.options
	j.proxy.bind(cmd)
	j.out.AddFlag(cmd)
	f.StringVar(&o.KeyFile, "key", "", "`FILE` with the fleet key (redfleet init) or a node key (redfleet key machine)")
	f.StringVar(&o.Consul, "consul", "", "`ADDRESS` of Consul, host:port or URL (default 127.0.0.1:8500)")
	f.StringVar(&o.TokenFile, "token-file", "", "`FILE` with the Consul token of this node's agent")
	f.StringVar(&o.Fleet, "fleet", "", "`NAME` of the fleet (default: from the key file)")
	f.StringVar(&o.Node, "node", "", "`NAME` of this node (default: the host name)")
	f.StringVar(&o.Address, "address", "", "`ADDRESS` at which the other nodes reach this one (default: the Consul agent's advertised address)")
	f.StringVar(&o.Bind, "bind", "", "local `ADDRESS` to listen on, if --address belongs to a 1:1 NAT in front of this host")
	f.BoolVar(&o.Coordinator, "coordinator", false, "also run a coordinator on this host")
	f.StringVar(&o.CoordinatorToken, "coordinator-token-file", "", "`FILE` with the coordinator's Consul token (default: the agent's)")
	f.StringVar(&j.engine, "engine", "", "`ENGINE` required on this host: redis or valkey (default: any)")
	f.BoolVar(&j.installEngine, "install-engine", false, "install the engine with apt if it is missing")
	f.StringArrayVar(&j.ignore, "ignore", nil, "`NAME` of a preflight check to ignore; repeatable")
	f.BoolVar(&o.Force, "force", false, "replace conflicting files and keep backups of them")
	f.BoolVar(&j.yes, "yes", false, "install a missing engine or keepalived without prompting")
	f.DurationVar(&j.timeout, "timeout", time.Minute, "maximum `TIME` to wait for the daemons' first reports, such as 30s")
	cmdutil.Choices(cmd, "engine", fleet.Engines())
	cmdutil.Choices(cmd, "ignore", preflight.Names())
}

// checkFlags validates the flags and requires root.
func (j *joinFlags) checkFlags() error {
	switch {
	case j.options.KeyFile == "" && !j.proxy.wanted:
		return admin.Usagef("no fleet to join; pass its key with --key FILE (redfleet init creates one)")
	case j.engine != "" && !slices.Contains(fleet.Engines(), j.engine):
		return admin.Usagef("unknown engine %q%s; valid values are %s", j.engine, admin.DidYouMean(j.engine, fleet.Engines()), strings.Join(fleet.Engines(), ", "))
	}
	for _, name := range j.ignore {
		if !slices.Contains(preflight.Names(), name) {
			return admin.Usagef("unknown check %q%s; valid values are %s", name, admin.DidYouMean(name, preflight.Names()), strings.Join(preflight.Names(), ", "))
		}
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("join writes to /etc/redfleet and starts services; run it as root: sudo %sredfleet join …", sudoPreserveEnv(os.Environ()))
	}
	return nil
}

// sudoPreserveEnv returns the sudo option that keeps Consul's environment variables, if any are set.
func sudoPreserveEnv(environment []string) string {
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

// joinRun is one run of join.
type joinRun struct {
	flags    joinFlags
	in       io.Reader
	out      io.Writer
	progress func(string)
	doc      *joinDocument
}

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
	o.Tell = func(err error) { r.progress(fmt.Sprintf("%v; retrying for up to %s", err, consul.RetryWindow)) }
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
	keepalived, err := r.keepalivedToInstall(plan)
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

// readyNode runs preflight and installs the engine if needed.
func (r joinRun) readyNode(ctx context.Context, plan *join.Plan, units *systemd.Manager) error {
	missing, err := r.engineToInstall(ctx, plan)
	if err != nil {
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
	r.progress("started " + strings.Join(plan.Daemons(), ", "))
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

// engineToInstall returns the engine to install with apt, or "". A missing engine that will not be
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
		return "", fmt.Errorf("%s is not installed on this host: add --install-engine to install it with apt, or --ignore engine to join without it", missing)
	}
	r.progress(fmt.Sprintf("%s is not installed on this host. Install it with apt now? [y/N]", missing))
	if !cmdutil.ReadYes(r.in) {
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
		r.progress(fmt.Sprintf("%s: %s: %s", c.Status, c.Name, c.Found))
		if c.Do != "" {
			r.progress("  fix: " + c.Do)
		}
	}
	if !d.OK {
		return admin.WithCode(admin.ExitCheckFailed, fmt.Errorf("this host is not ready to run instances (%s); nothing was changed. Fix the "+
			"errors, or skip a check with --ignore NAME",
			health.Count(d.Errors, "error")))
	}
	return nil
}

type joinProxyFlags struct {
	wanted, installKeepalived bool
	options                   join.ProxyOptions
}

func (p *joinProxyFlags) bind(cmd *cobra.Command) {
	f, o := cmd.Flags(), &p.options
	f.BoolVar(&p.wanted, "proxy", false, "run a proxy on this host; without --key, run only the proxy")
	f.StringVar(&o.TokenFile, "proxy-token-file", "", "`FILE` with the proxy's Consul token (redfleet proxy policy --create)")
	f.StringVar(&o.KeyFile, "proxy-key", "",
		"`FILE` from redfleet key proxy, for groups with named users or TLS (default: derived from the node's fleet key)")
	f.StringSliceVar(&o.Groups, "group", nil, "`NAME` of a group that the proxy serves; repeatable (default: all)")
	f.StringVar(&o.Outside, "outside-address", "", "`ADDRESS` at which clients behind a NAT reach the proxy")
	f.StringVar(&o.Virtual, "virtual-address", "", "unused `ADDRESS` on this network that keepalived assigns to one proxy at a time (virtual IP)")
	f.BoolVar(&o.Local, "local", false, "make the proxy serve only this host, at 127.0.0.1")
	f.BoolVar(&p.installKeepalived, "install-keepalived", false, "install keepalived with apt if --virtual-address needs it")
}

// checkProxyFlags rejects flags for daemons that were not requested.
func (j *joinFlags) checkProxyFlags(cmd *cobra.Command) error {
	given := func(names ...string) string {
		if i := slices.IndexFunc(names, cmd.Flags().Changed); i >= 0 {
			return "--" + names[i]
		}
		return ""
	}
	if !j.proxy.wanted {
		if flag := given("proxy-token-file", "proxy-key", "group", "outside-address", "virtual-address", "local", "install-keepalived"); flag != "" {
			return admin.Usagef("%s applies only to a proxy; add --proxy", flag)
		}
		return nil
	}
	if given("proxy-key") != "" && j.proxy.options.KeyFile == "" { // probably an unset shell variable
		return admin.Usagef("--proxy-key is empty; specify the file created by redfleet key proxy")
	}
	j.options.Proxy = &j.proxy.options
	switch flag := given("key", "token-file", "coordinator", "coordinator-token-file", "engine", "install-engine", "ignore"); {
	case j.options.KeyFile != "" || flag == "":
		return nil
	case flag == "--key": // probably an unset shell variable
		return admin.Usagef("--key is empty; specify the fleet key, or omit the flag to run only a proxy")
	case flag == "--token-file":
		return admin.Usagef("--token-file is for the agent, which does not run without --key; pass the proxy token with --proxy-token-file")
	default:
		return admin.Usagef("%s applies only to a node, and without --key this host runs only a proxy; add --key FILE or omit the flag", flag)
	}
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
		return false, fmt.Errorf("the virtual address requires keepalived, but %s is missing: add --install-keepalived to install it with apt", join.Keepalived)
	}
	r.progress("The virtual address requires keepalived, which is not installed on this host. Install it with apt now? [y/N]")
	if !cmdutil.ReadYes(r.in) {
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
