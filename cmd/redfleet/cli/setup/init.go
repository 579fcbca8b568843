package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// initDocument is the JSON of `init`.
type initDocument struct {
	Fleet string `json:"fleet"`
	// Dir is the directory with the files. Policies lists the names of the Consul ACL policies.
	Dir      string   `json:"dir"`
	Policies []string `json:"policies"`
	// Tokens is true if the policies and tokens exist in Consul.
	Tokens bool `json:"tokens"`
}

func newInit() *cobra.Command {
	var creation admin.FleetCreation
	var conn cmdutil.Connection
	var out cmdutil.Format
	var nodes []string
	plan := setup.Plan{}
	topology := ""
	cmd := &cobra.Command{
		Use:   "init --fleet NAME --nodes NAME=ADDRESS,…",
		Short: "Generate the key and the configuration files for a new fleet",
		Long: `Creates a directory with the files for a new fleet: the fleet key, a commented fleet.toml (the spec), and hosts.toml
with the hosts and their roles.

The first group, the proxies and the web UI require TLS, unless you pass --tls=false.

With --package, that is all that redfleet deploy needs. On three or more nodes, the first group then has synchronous
durability, unless it is a cluster or a --cache. deploy sets up a new Consul, unless --consul gives the address of an
existing one on each host. If the hosts already run Redis, add --no-group, and run redfleet adopt after deploy.

Applications need an address that survives the loss of a host: pass --virtual-address, or --shared-name if the network
has no virtual addresses. With --backup, the first group is backed up daily, and init prints where to put the store's
credentials. All three can be added to the directory later.

Without --package, it also writes the files for joining the nodes manually: agent.toml, coordinator.toml, and
least-privilege Consul ACL policies for each agent, the coordinators, operators, viewers and redfleet recover. With
--consul and a token that may write ACLs and read all nodes, it creates the policies and a token for each in Consul, and
saves the tokens in files that only you can read. Without --consul, it prints the commands that create them.

If Consul uses TLS or a reverse proxy, set its environment variables: CONSUL_CACERT, CONSUL_CLIENT_CERT,
CONSUL_CLIENT_KEY, CONSUL_TLS_SERVER_NAME, CONSUL_HTTP_AUTH.

Existing files, policies and tokens are never changed. Running init again creates only the missing ones.
The exception is .gitignore, which gets any missing patterns for the secrets.

Exit codes: 0 initialized · 1 refused · 6 cannot reach Consul.`,
		Example: `  redfleet init --fleet shop --nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13 --package 'dist/redfleet_*.deb' \
    --virtual-address 10.0.0.10 --backup s3://backups/redfleet
  redfleet init --fleet shop --nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13 --consul 127.0.0.1:8500 --token-file management.token`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if plan.Fleet, err = conn.FleetName(); err != nil {
				return err
			}
			if plan.Nodes, err = parseNodes(nodes); err != nil {
				return err
			}
			plan.Topology = fleet.Topology(topology)
			plan.Dir = cmp.Or(plan.Dir, plan.Fleet)
			if plan.Deploy.Secure && !plan.TLS && !plan.NoGroup {
				return admin.Usagef("--secure needs TLS in the first group; omit --tls=false")
			}
			if !cmd.Flags().Changed("tls") && !plan.Deploy.Secure {
				plan.TLS = !plan.HasPlaintextSpec()
			}
			if plan.TLS && !plan.Deploy.Secure { // nothing renews a client certificate
				plan.Deploy.Secure, plan.Deploy.OptionalClientCerts = true, new(true)
			}
			if plan.Cache && plan.NoGroup {
				return admin.Usagef("--cache describes the first group, and --no-group leaves it out; omit one of them")
			}
			doc := &initDocument{Fleet: plan.Fleet, Dir: plan.Dir}
			if err := initFleet(cmd.Context(), plan, creation, &conn, out.Text(cmd), cmd.ErrOrStderr(), doc); err != nil {
				return err
			}
			return out.Print(cmd, doc, nil)
		},
	}
	conn.AddFlags(cmd)
	out.AddFlag(cmd)
	f := cmd.Flags()
	param.Bind(f, &creation)
	f.StringSliceVar(&nodes, "nodes", nil, "nodes as `NAME=ADDRESS`,… where each address is reachable from the other nodes")
	f.StringVar(&plan.Dir, "dir", "", "`DIR` to create (default: the fleet name)")
	f.StringVar(&plan.Engine, "engine", fleet.EngineRedis, "the `ENGINE` of the first group: redis or valkey")
	f.StringVar(&topology, "topology", string(fleet.Sentinel), "the first group's `TOPOLOGY`: sentinel, replication or cluster")
	f.StringArrayVar(&plan.Deploy.Packages, "package", nil, ".deb or .rpm `FILE` for redfleet deploy to install, or a quoted pattern; repeatable")
	f.StringVar(&plan.Deploy.Consul.Binary, "consul-binary", "", "Consul binary `FILE` for redfleet deploy to install (default: HashiCorp's package)")
	f.StringVar(&plan.Deploy.SSH.User, "ssh-user", "", "`USER` that redfleet deploy logs in as (default: from your OpenSSH configuration)")
	f.StringVar(&plan.Deploy.Proxy.VirtualAddress, "virtual-address", "",
		"unused `ADDRESS` in the hosts' network that keepalived keeps on a working proxy (virtual IP)")
	f.StringVar(&plan.Deploy.Proxy.Hostname, "shared-name", "",
		"DNS `NAME` that resolves to all proxies, or to a load balancer in front of them")
	f.StringVar(&plan.Backup, "backup", "",
		"`STORE` for daily backups: s3://bucket/prefix, ssh://user@host/directory or a shared /directory")
	f.BoolVar(&plan.TLS, "tls", true, "require TLS for the first group, the proxies and the web UI; --tls=false asks for plaintext")
	f.BoolVar(&plan.Cache, "cache", false, "make the first group a cache: it evicts keys when it is full, and has durability fast")
	f.BoolVar(&plan.NoGroup, "no-group", false, "write a spec without groups, for hosts whose Redis you will adopt")
	f.BoolVar(&plan.Deploy.Secure, "secure", false, "also make the proxies require client certificates, which you must renew")
	cmdutil.Choices(cmd, "engine", fleet.Engines())
	cmdutil.Choices(cmd, "topology", fleet.Topologies())
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

// parseNodes parses entries such as n1=10.0.0.11.
func parseNodes(given []string) ([]setup.Node, error) {
	var out []setup.Node
	for _, text := range given {
		name, address, found := strings.Cut(strings.TrimSpace(text), "=")
		if !found {
			return nil, admin.Usagef("--nodes: %q has no address; write it as %s=10.0.0.11", text, text)
		}
		if !fleet.ValidName(name) {
			return nil, admin.Usagef("--nodes: %q is not a valid node name; use lower-case letters, digits and hyphens", name)
		}
		addr, err := netip.ParseAddr(address)
		if err != nil {
			return nil, admin.Usagef("--nodes: address %q of node %s is not an IP address", address, name)
		}
		out = append(out, setup.Node{Name: name, Address: addr.Unmap()})
	}
	if len(out) == 0 {
		return nil, admin.Usagef("no nodes specified; list them with --nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13")
	}
	return out, nil
}

// initFleet creates a fleet's files, policies and tokens. It checks the token first, so that a
// denial leaves nothing behind.
func initFleet(ctx context.Context, plan setup.Plan, creation admin.FleetCreation, conn *cmdutil.Connection,
	w, warnings io.Writer, doc *initDocument) error {
	if err := plan.Check(); err != nil {
		return err
	}
	env, err := consul.ReadEnvironment()
	if err != nil {
		return err
	}
	address := cmp.Or(conn.Address, os.Getenv("CONSUL_HTTP_ADDR"))
	plan.Consul, plan.Environment = join.ConsulConfig(env), env // the daemons do not inherit this environment
	next := view.Next{Consul: address, Environment: env, AllowOpenConsul: creation.AllowOpenConsul}
	if machines := next.MachinesConsul(); machines != specfile.DefaultConsul {
		plan.Consul.Address = machines
	}
	if err := completeHosts(&plan, conn, next); err != nil {
		return err
	}
	next.Plan = plan
	if plan.ForDeploy() { // deploy creates the policies, and this host may not reach Consul
		doc.Policies = []string{}
		outcomes, err := plan.Write(nil)
		if err = errors.Join(view.SetupFiles(w, outcomes), err); err != nil {
			return err
		}
		return view.AfterInit(w, next)
	}
	if conn.Address == "" {
		policies, err := writeSetup(w, doc, plan, nil)
		if err != nil {
			return err
		}
		return errors.Join(view.TokenCommands(w, plan, policies), view.AfterInit(w, next))
	}
	client, err := conn.Consul()
	if err != nil {
		return err
	}
	// A token that may only write ACLs cannot read the version. join checks it too.
	self, err := client.Self(ctx)
	if err != nil && !errors.Is(err, consul.ErrDenied) {
		return err
	}
	if err := self.Require(consul.MinVersion); err != nil {
		return err
	}
	// Probe ACL access before writing anything.
	_, _, err = client.FindToken(ctx, "redfleet")
	without := errors.Is(err, consul.ErrNoACL)
	if err != nil && !without {
		return err
	}
	if err := self.Require(consul.MinVersionForACLSetup); err != nil && !without {
		return fmt.Errorf("cannot create policies and tokens: %w, or run init without --consul to print the commands that create them", err)
	}
	if err := creation.CheckConsul(ctx, client, plan.Fleet); err != nil {
		return err
	}
	known, err := client.Nodes(ctx)
	if err != nil {
		return err
	}
	if len(known) == 0 && !without { // Consul omits the nodes that the token may not read
		fmt.Fprintln(warnings, "warning: the token cannot read Consul's nodes, so the policies assume the names in "+
			`--nodes; if Consul uses others, add node_prefix "" { policy = "read" } to the token, and run init again`)
	}
	policies, err := writeSetup(w, doc, plan, known)
	if err != nil {
		return err
	}
	if without {
		_, err := fmt.Fprintf(w, "\nConsul at %s has ACLs disabled, so no policies or tokens are needed.\n", conn.Address)
		return errors.Join(err, view.AfterInit(w, next))
	}
	grants, err := plan.Grant(ctx, client, policies)
	if err != nil {
		return err
	}
	next.Tokens, doc.Tokens = true, true
	return errors.Join(view.Grants(w, plan, grants), view.AfterInit(w, next))
}

// completeHosts adds an existing Consul to the settings of hosts.toml, and makes their paths relative to that file.
func completeHosts(plan *setup.Plan, conn *cmdutil.Connection, next view.Next) error {
	c, env := &plan.Deploy.Consul, next.Environment
	if conn.Address != "" {
		if c.Binary != "" {
			return admin.Usagef("--consul names an existing Consul, and --consul-binary installs a new one; omit one of them")
		}
		*c = specfile.HostsConsul{Address: next.MachinesConsul(), CAFile: env.CAFile, CertFile: env.CertFile, KeyFile: env.KeyFile,
			ServerName: env.ServerName, TokenFile: cmp.Or(conn.TokenFile, os.Getenv("CONSUL_HTTP_TOKEN_FILE"))}
	}
	paths := []*string{&c.Binary, &c.TokenFile, &c.CAFile, &c.CertFile, &c.KeyFile}
	for i := range plan.Deploy.Packages {
		paths = append(paths, &plan.Deploy.Packages[i])
	}
	dir, err := filepath.Abs(plan.Dir)
	for _, path := range paths {
		if err != nil || *path == "" || filepath.IsAbs(*path) || strings.HasPrefix(*path, "~/") {
			continue
		}
		if *path, err = filepath.Abs(*path); err == nil {
			*path, err = filepath.Rel(dir, *path)
		}
	}
	return err
}

func writeSetup(w io.Writer, doc *initDocument, plan setup.Plan, known map[netip.Addr]string) ([]policy.Policy, error) {
	policies := policy.All(plan.Fleet, plan.PolicyNodes(known))
	for _, p := range policies {
		doc.Policies = append(doc.Policies, p.Name())
	}
	outcomes, err := plan.Write(policies)
	return policies, errors.Join(view.SetupFiles(w, outcomes), err)
}
