package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// connection holds a command's target fleet and its access to Consul.
type connection struct {
	fleet, consul, tokenFile, key string
	// config overrides the path of agent.toml.
	config string
	// tell prints progress and warnings. It may be nil.
	tell func(string)
	// opened caches the client.
	opened *consul.Client
	// group is the command's target. filed is set if the command uses that group's own records
	// instead of the fleet's.
	group string
	filed bool
	standing
	// cmd is the command that flags was called with, if any.
	cmd *cobra.Command
}

// context returns the running command's context, or context.Background.
func (c *connection) context() context.Context {
	if c.cmd == nil || c.cmd.Context() == nil {
		return context.Background()
	}
	return c.cmd.Context()
}

// agentFile returns the path of agent.toml, which exists only on nodes.
func (c *connection) agentFile() string {
	return cmp.Or(c.config, os.Getenv("REDFLEET_AGENT_CONFIG"), "/etc/redfleet/agent.toml")
}

// member returns the settings in agent.toml, or zero values if it does not exist.
func (c *connection) member() (specfile.AgentConfig, error) {
	m, _, err := specfile.AgentSettings(c.agentFile())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return m, err
}

// flags adds the flags of commands that read Consul. They default to environment variables, so `.
// DIR/env` is enough.
func (c *connection) flags(cmd *cobra.Command) {
	c.cmd = cmd
	f := cmd.Flags()
	f.StringVar(&c.fleet, "fleet", "", "fleet `NAME` (default: $REDFLEET_FLEET, then agent.toml)")
	f.StringVar(&c.consul, "consul", "", "Consul `ADDRESS`, as host:port or URL (default: $CONSUL_HTTP_ADDR, then agent.toml, then 127.0.0.1:8500)")
	f.StringVar(&c.tokenFile, "token-file", "", "`FILE` with the Consul token (default: $CONSUL_HTTP_TOKEN_FILE)")
	c.tell = func(text string) { _, _ = fmt.Fprintln(cmd.ErrOrStderr(), text) } // nowhere to report an error
}

// keyFlag adds --key, for commands that encrypt or decrypt secrets.
func (c *connection) keyFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.key, "key", "", "`FILE` with the fleet key (default: $REDFLEET_KEY_FILE, then /etc/redfleet/fleet.key)")
}

// fleetName returns the fleet name from the API call, flag, environment or agent.toml.
func (c *connection) fleetName() (string, error) {
	if call := calledBy(c.context()); call != nil {
		if c.fleet != "" && c.fleet != call.Fleet {
			return "", usagef("this coordinator belongs to fleet %q, not %q", call.Fleet, c.fleet)
		}
		return call.Fleet, nil
	}
	name := cmp.Or(c.fleet, os.Getenv("REDFLEET_FLEET"))
	if name == "" {
		m, err := c.member()
		if err != nil {
			return "", fmt.Errorf("cannot determine the fleet; fix this node's agent.toml, or set --fleet: %w", err)
		}
		name = m.Fleet
	}
	switch {
	case name == "":
		return "", usagef("no fleet is specified; set --fleet or REDFLEET_FLEET (for a lab: . .lab/env)")
	case !fleet.ValidName(name):
		return "", usagef("%q is not a valid fleet name; use lower-case letters, digits and hyphens", name)
	}
	return name, nil
}

// open returns the fleet name and the client.
func (c *connection) open() (string, *consul.Client, error) {
	name, err := c.fleetName()
	if err != nil {
		return "", nil, err
	}
	client, err := c.client()
	return name, client, err
}

// client returns the Consul client. Flags take precedence over Consul's environment variables,
// which take precedence over agent.toml. That file supplies an address and its certificates, but
// never the agent's token.
//
// The client is reused even after Close, because a token from a pipe can be read only once.
func (c *connection) client() (_ *consul.Client, err error) {
	if c.opened != nil {
		return c.opened, nil
	}
	if c.opened, err = c.connect(); err == nil {
		noteWrites(c.context(), c.opened)
	}
	return c.opened, err
}

func (c *connection) connect() (*consul.Client, error) {
	if call := calledBy(c.context()); call != nil {
		return call.Client, nil
	}
	o := consul.Options{Address: c.consul, TokenFile: c.tokenFile}
	named := cmp.Or(c.consul, os.Getenv("CONSUL_HTTP_ADDR"))
	m, err := c.member()
	switch {
	case named != "":
		if err == nil && sameConsul(named, m.Consul.Address) {
			o.TLS, o.AuthFile = beneathEnvironment(readable(m.Consul))
		}
	case err != nil && !errors.Is(err, fs.ErrPermission): // without read permission, use the defaults
		return nil, fmt.Errorf("cannot determine the Consul address; fix this node's agent.toml, or set --consul: %w", err)
	default:
		o.Address = m.Consul.Address
		o.TLS, o.AuthFile = beneathEnvironment(m.Consul)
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

// beneathEnvironment returns c's TLS settings and auth file, except those overridden by Consul's
// environment variables.
func beneathEnvironment(c specfile.ConsulConfig) (t consul.TLS, authFile string) {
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

func (c *connection) loadKey() (secret.Key, error) {
	if call := calledBy(c.context()); call != nil {
		return keystore.Fleet(c.context(), call.keyFile)
	}
	return keystore.Fleet(c.context(), cmp.Or(c.key, os.Getenv("REDFLEET_KEY_FILE"), "/etc/redfleet/fleet.key"))
}

// sealingKey loads the key for encryption. It rejects another fleet's key, which this fleet's nodes
// would lack, unless the control record shows that this fleet uses it too.
func (c *connection) sealingKey(name string, now fleet.World) (secret.Key, error) {
	key, err := c.loadKey()
	if now.Control != nil { // during a key rotation, the file holds two keys
		key = key.For(now.Control.Recipient)
	}
	if err != nil || key.Fleet() == "" || key.Fleet() == name {
		return key, err
	}
	if now.Control != nil && now.Control.Recipient == key.Recipient() {
		return key, nil
	}
	return secret.Key{}, fmt.Errorf("the key belongs to fleet %q, not %q: pass the right key with --key, or correct the fleet name", key.Fleet(), name)
}

// second returns a warning if a new fleet's name differs from the fleet of this host or shell,
// since it may be a typo. It returns "" if --fleet confirms the name.
func (c *connection) second(name string) string {
	own, err := c.fleetName()
	if err != nil || own == name {
		return ""
	}
	source := "REDFLEET_FLEET"
	if os.Getenv(source) == "" {
		source = c.agentFile()
	}
	return fmt.Sprintf("warning: this creates a new fleet, %q, but %s specifies %q. If you meant that fleet, correct the name under "+
		"[fleet], apply again, and remove the new one: redfleet fleet remove %s\n", name, source, own, name)
}

// output is the -o flag.
type output string

func (o *output) flag(cmd *cobra.Command) {
	*o = "table"
	cmd.Flags().VarP(o, "output", "o", "table or json")
	choices(cmd, "output", []string{"table", "json"})
}

// String returns the format name.
func (o *output) String() string { return string(*o) }

// Set accepts "table" or "json".
func (o *output) Set(s string) error {
	if s != "table" && s != "json" {
		return usagef("unknown output %q%s; use table or json", s, didYouMean(s, []string{"table", "json"}))
	}
	*o = output(s)
	return nil
}

// Type returns the type name for the help.
func (o *output) Type() string { return "FORMAT" }

func (o *output) json() bool { return *o == "json" }

// writeJSON writes v as indented JSON.
func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// style returns the table style for w: colored on a terminal unless NO_COLOR is set
// (https://no-color.org).
func style(w io.Writer) view.Style {
	f, ok := w.(*os.File)
	if !ok || !isatty.IsTerminal(f.Fd()) {
		return view.Style{}
	}
	s := view.Style{Color: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
	if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil {
		s.Width = int(size.Col)
	}
	return s
}

// isTerminal reports whether a reader or writer is a terminal.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
