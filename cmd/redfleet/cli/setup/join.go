package setup

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// joinDocument is the JSON of `join`.
type joinDocument struct {
	Fleet string `json:"fleet"`
	// Node is the name of the node or, on a host with only a proxy, of the proxy.
	Node    string `json:"node"`
	Address string `json:"address"`
	// Daemons lists the units that were started or left running. Files lists the files that were written.
	Daemons []string `json:"daemons"`
	Files   []string `json:"files"`
	// Changed is true if a file was written, a package installed or a daemon started.
	Changed bool `json:"changed"`
}

type joinFlags struct {
	options       join.Options
	proxy         joinProxyFlags
	engine        string
	installEngine bool
	ifChanged     bool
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

Every run restarts the daemons. With --if-changed, a daemon keeps running if it is enabled, active, and was started
after the last change to the files that join manages. If there is nothing to change, preflight is skipped too.

Behind a 1:1 NAT, pass the external address with --address and the local one with --bind. The host must be able to
reach its own external address.

If Redis or Valkey is missing, --install-engine installs it by running apt or dnf in a separate systemd unit. The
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
			r := joinRun{flags: j, in: cmd.InOrStdin(), out: j.out.Text(cmd), err: cmd.ErrOrStderr(),
				doc: &joinDocument{Files: []string{}}}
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
	f.StringVar(&o.Zone, "zone", "", "`NAME` of the zone of this node and its proxy (default: zone in agent.toml)")
	f.BoolVar(&o.Coordinator, "coordinator", false, "also run a coordinator on this host")
	f.StringVar(&o.CoordinatorToken, "coordinator-token-file", "", "`FILE` with the coordinator's Consul token (default: the agent's)")
	f.BoolVar(&o.RequireTLS, "require-tls", false, "make the proxy and the coordinator's web UI, API and metrics accept only TLS")
	f.StringVar(&j.engine, "engine", "", "`ENGINE` required on this host: redis or valkey (default: any)")
	f.BoolVar(&j.installEngine, "install-engine", false, "install the engine with apt or dnf if it is missing")
	f.StringArrayVar(&j.ignore, "ignore", nil, "`NAME` of a preflight check to ignore; repeatable")
	f.BoolVar(&o.Force, "force", false, "replace conflicting files and keep backups of them")
	f.BoolVar(&j.ifChanged, "if-changed", false, "restart a running daemon only if the host's settings, keys or tokens changed since it started")
	f.BoolVar(&j.yes, "yes", false, "install a missing engine or keepalived without prompting")
	param.DurationVar(f, &j.timeout, "timeout", time.Minute, "maximum `TIME` to wait for the daemons' first reports, such as 30s")
	cmdutil.Choices(cmd, "engine", fleet.Engines())
	cmdutil.Choices(cmd, "ignore", preflight.Names())
}

// checkFlags validates the flags and requires root.
func (j *joinFlags) checkFlags() error {
	switch {
	case j.options.KeyFile == "" && !j.proxy.wanted:
		return admin.Usagef("no fleet to join; pass its key with --key FILE (redfleet init creates one)")
	case strings.ContainsFunc(j.options.Zone, unicode.IsControl):
		return admin.Usagef("--zone %q contains a control character; use a name such as eu-west-1a", j.options.Zone)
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
	f.BoolFunc("optional-client-certs", "make the proxy accept TLS clients that have only a password", func(text string) error {
		optional, err := strconv.ParseBool(text)
		o.OptionalClientCerts = &optional
		return err
	})
	f.BoolVar(&p.installKeepalived, "install-keepalived", false, "install keepalived with apt or dnf if --virtual-address needs it")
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
		if flag := given("proxy-token-file", "proxy-key", "group", "outside-address", "virtual-address", "local", "install-keepalived",
			"optional-client-certs"); flag != "" {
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
