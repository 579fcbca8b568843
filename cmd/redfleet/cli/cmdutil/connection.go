package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Connection is the admin.Target that flags, the environment and agent.toml select.
type Connection struct {
	Fleet, Address, TokenFile, keyFile string
	// AgentConfig overrides the path of agent.toml.
	AgentConfig string

	cmd *cobra.Command
	// opened caches the client, because a token from a pipe can be read only once.
	opened  *consul.Client
	session *admin.Session
	// route is set by connect if the shell points at a deployed fleet.
	route *deploy.Route
}

// AddFlags adds the flags of commands that read Consul. They default to environment variables, so `.
// DIR/env` is enough.
func (c *Connection) AddFlags(cmd *cobra.Command) {
	c.cmd = cmd
	f := cmd.Flags()
	f.StringVar(&c.Fleet, "fleet", "", "fleet `NAME` (default: $REDFLEET_FLEET, then agent.toml)")
	f.StringVar(&c.Address, "consul", "", "Consul `ADDRESS`, as host:port or URL (default: $CONSUL_HTTP_ADDR, then agent.toml, then 127.0.0.1:8500)")
	f.StringVar(&c.TokenFile, "token-file", "", "`FILE` with the Consul token (default: $CONSUL_HTTP_TOKEN_FILE)")
	param.MarkLocal(f, "fleet", "consul", "token-file")
}

// AddKeyFlag adds --key, for commands that encrypt or decrypt secrets.
func (c *Connection) AddKeyFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.keyFile, "key", "", "`FILE` with the fleet key (default: $REDFLEET_KEY_FILE, then /etc/redfleet/fleet.key)")
	param.MarkLocal(cmd.Flags(), "key")
}

// agentFile returns the path of agent.toml, which exists only on nodes.
func (c *Connection) agentFile() string {
	return cmp.Or(c.AgentConfig, os.Getenv("REDFLEET_AGENT_CONFIG"), "/etc/redfleet/agent.toml")
}

// agentSettings returns the settings in agent.toml, or zero values if it does not exist.
func (c *Connection) agentSettings() (specfile.AgentConfig, error) {
	m, _, err := specfile.AgentSettings(c.agentFile())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return m, err
}

// EnginePaths returns the locations of engines and modules from this host's agent.toml, if it is readable.
func EnginePaths() engine.Paths {
	settings, _ := new(Connection).agentSettings() // the agent reports a broken file
	return settings.EnginePaths()
}

// FleetName returns the fleet name from the flag, environment or agent.toml.
func (c *Connection) FleetName() (string, error) {
	name := cmp.Or(c.Fleet, os.Getenv("REDFLEET_FLEET"))
	if name == "" {
		m, err := c.agentSettings()
		if err != nil {
			return "", fmt.Errorf("cannot determine the fleet; fix this node's agent.toml, or set --fleet: %w", err)
		}
		name = m.Fleet
	}
	if name == "" {
		return "", admin.Usagef("no fleet is specified; set --fleet or REDFLEET_FLEET (for a lab: . .lab/env)")
	}
	if err := admin.CheckName("fleet", name); err != nil {
		return "", err
	}
	return name, nil
}

// Open returns the fleet name and the client.
func (c *Connection) Open() (string, *consul.Client, error) {
	name, err := c.FleetName()
	if err != nil {
		return "", nil, err
	}
	client, err := c.Consul()
	return name, client, err
}

// Consul returns the Consul client, which is closed when the command's context ends. Flags take precedence over Consul's
// environment variables, which take precedence over agent.toml. That file supplies an address and its certificates, but
// never the agent's token. Root gets the token of the host's coordinator, or the one that deploy installs for viewing.
func (c *Connection) Consul() (_ *consul.Client, err error) {
	if c.opened == nil {
		if c.opened, err = c.connect(); err == nil {
			context.AfterFunc(c.cmd.Context(), c.opened.Close)
		}
	}
	return c.opened, err
}

func (c *Connection) connect() (*consul.Client, error) {
	o := consul.Options{Address: c.Address, TokenFile: c.TokenFile}
	named := cmp.Or(c.Address, os.Getenv("CONSUL_HTTP_ADDR"))
	m, err := c.agentSettings()
	if name, _ := c.FleetName(); c.Address == "" {
		c.route = deploy.OpenRoute(c.cmd.Context(), os.Getenv(deploy.DirVariable), name, named)
	}
	if c.route != nil {
		named = cmp.Or(named, c.route.ConsulAddress())
		o.Address, o.Dial = named, c.route.DialConsul
	}
	switch {
	case named != "":
		if err == nil && sameConsul(named, m.Consul.Address) {
			o.TLS, o.AuthFile = withoutOverridden(readable(m.Consul))
		}
	case err != nil && !errors.Is(err, fs.ErrPermission): // without read permission, use the defaults
		return nil, fmt.Errorf("cannot determine the Consul address; fix this node's agent.toml, or set --consul: %w", err)
	default:
		o.Address = m.Consul.Address
		o.TLS, o.AuthFile = withoutOverridden(m.Consul)
		o.TokenFile = cmp.Or(o.TokenFile, c.hostToken())
	}
	client, err := consul.New(o)
	var file *fs.PathError
	if errors.As(err, &file) && slices.Contains([]string{o.CAFile, o.CertFile, o.KeyFile, o.AuthFile}, file.Path) {
		err = fmt.Errorf("%w; that file is set in %s: run this as root, or use --consul with your own CONSUL_CACERT, "+
			"CONSUL_CLIENT_CERT, CONSUL_CLIENT_KEY and CONSUL_HTTP_AUTH",
			err, c.agentFile())
	}
	return client, err
}

// hostToken returns a readable token file next to agent.toml, unless the environment has a token.
func (c *Connection) hostToken() string {
	for _, name := range []string{"coordinator.token", deploy.ViewerToken} {
		path := filepath.Join(filepath.Dir(c.agentFile()), name)
		if os.Getenv("CONSUL_HTTP_TOKEN")+os.Getenv("CONSUL_HTTP_TOKEN_FILE") == "" && unix.Access(path, unix.R_OK) == nil {
			return path
		}
	}
	return ""
}

// DialContext connects to an agent or instance by the route over which Consul was reached.
func (c *Connection) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if c.route != nil {
		return c.route.DialContext(ctx, network, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

func sameConsul(a, b string) bool {
	first, err := consul.Address(a)
	second, err2 := consul.Address(b)
	return err == nil && err2 == nil && first == second
}

// readable clears the files that the user cannot read, which are optional with an explicit address.
func readable(c specfile.ConsulConfig) specfile.ConsulConfig {
	may := func(path string) bool { return path == "" || unix.Access(path, unix.R_OK) == nil }
	if !may(c.CAFile) {
		c.CAFile = ""
	}
	if !may(c.CertFile) || !may(c.KeyFile) { // both are needed
		c.CertFile, c.KeyFile = "", ""
	}
	if !may(c.AuthFile) {
		c.AuthFile = ""
	}
	return c
}

// withoutOverridden returns c's TLS settings and auth file, except those overridden by Consul's
// environment variables.
func withoutOverridden(c specfile.ConsulConfig) (t consul.TLS, authFile string) {
	t = c.TLS()
	if os.Getenv("CONSUL_HTTP_AUTH") == "" {
		authFile = c.AuthFile
	}
	for name, value := range map[string]*string{"CONSUL_CACERT": &t.CAFile, "CONSUL_CAPATH": &t.CAFile, "CONSUL_CLIENT_CERT": &t.CertFile,
		"CONSUL_CLIENT_KEY": &t.KeyFile, "CONSUL_TLS_SERVER_NAME": &t.ServerName} {
		if os.Getenv(name) != "" {
			*value = ""
		}
	}
	return t, authFile
}

// FleetKey loads the fleet key.
func (c *Connection) FleetKey(ctx context.Context) (secret.Key, error) {
	return keystore.Fleet(ctx, cmp.Or(c.keyFile, os.Getenv("REDFLEET_KEY_FILE"), "/etc/redfleet/fleet.key"))
}

// CheckSpecFleet rejects a spec that contradicts --fleet. It warns if the spec differs from the fleet of this host or
// shell, since that may be a typo.
func (c *Connection) CheckSpecFleet(name, spec string) (string, error) {
	if c.Fleet != "" && c.Fleet != name {
		return "", admin.Usagef("--fleet is %q, but %s is the spec of fleet %q", c.Fleet, spec, name)
	}
	own, err := c.FleetName()
	if err != nil || own == name {
		return "", nil //nolint:nilerr // the spec names the fleet
	}
	source := "REDFLEET_FLEET"
	if os.Getenv(source) == "" {
		source = c.agentFile()
	}
	return fmt.Sprintf("warning: this creates a new fleet, %q, but %s specifies %q. If you meant that fleet, correct the name under "+
		"[fleet], apply again, and remove the new one: redfleet fleet remove %s", name, source, own, name), nil
}

// Progress prints a line on stderr.
func (c *Connection) Progress(text string) { fmt.Fprintln(c.cmd.ErrOrStderr(), text) }

// Begin starts the session of a command that is not a method of admin.Client. The audit log records name and args.
func (c *Connection) Begin(name string, args []string) {
	t := &Terminal{In: c.cmd.InOrStdin(), Out: c.cmd.ErrOrStderr(), Err: c.cmd.ErrOrStderr()}
	c.session = c.Client(args).Begin(name, t)
}

// Session returns the command's session, and starts it if necessary.
func (c *Connection) Session() *admin.Session {
	if c.session == nil {
		c.Begin(Name(c.cmd), c.cmd.Flags().Args())
	}
	return c.session
}

// Client returns a client for this connection. The audit log records args.
func (c *Connection) Client(args []string) *admin.Client {
	host, _ := os.Hostname()
	client := &admin.Client{Target: c, Caller: admin.Caller{Name: Username(), SudoUser: os.Getenv("SUDO_USER"),
		From: host, Via: "command line", Args: auditArgs(c.cmd.Flags(), args)}, EnginePaths: EnginePaths()}
	if os.Getenv(deploy.DirVariable) != "" {
		client.Dialer = c
	}
	return client
}

// Username returns the name of the current user, or "".
func Username() string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}

// auditArgs returns the arguments and the given flags, except those that refer to this host.
func auditArgs(flags *pflag.FlagSet, args []string) []string {
	given := slices.Clone(args)
	flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed, param.IsLocal(f), f.Name == "output":
		case f.Value.Type() == "bool" && f.Value.String() == "true":
			given = append(given, "--"+f.Name)
		default:
			given = append(given, "--"+f.Name+"="+strings.Trim(f.Value.String(), "[]"))
		}
	})
	return given
}
