package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/specfile"
	"github.com/redfleet/redfleet/internal/textfile"
	"github.com/redfleet/redfleet/internal/view"
)

type preflightFlags struct {
	options  preflight.Options
	conn     connection
	peers    []string
	ignore   []string
	fix, yes bool
	out      output
}

func newPreflight() *cobra.Command {
	var p preflightFlags
	cmd := &cobra.Command{
		Use:   "preflight",
		Short: "Check this machine before redfleet installs anything on it",
		Long: `Checks by name whether this machine can carry what the spec puts on it: engine, ports, kernel settings,
memory, disk, Consul and the token's rights, ports and clocks of the other nodes, names, and what another
installation left behind. All checks run; nothing is changed. The spec is the one of --spec, else the one in
Consul, else the last goal of this node. Before the machine has joined, --node, --address and --peer say what
agent.toml and the other nodes' reports say later.

A port of another node on which nothing listens yet counts as reachable when the node refuses the connection:
silence is what a firewall that drops looks like. With --listen, at the same time on all nodes, the free ports
answer with their node's name, which proves the whole way. It holds the ports for that time.

The agent runs the same checks before it installs a new instance; an error keeps it from that, and from
nothing that runs. preflight_ignore in agent.toml sets checks aside for both, --ignore only here.

Exit codes: 0 no error (there may be warnings) · 3 a check is an error.`,
		Example: `  redfleet preflight
  redfleet preflight --spec fleet.toml --peer n2=10.0.0.12 --peer n3=10.0.0.13
  redfleet preflight --listen 30s               # on all nodes within that time
  redfleet preflight --fix                      # shows what it would set, and asks
  redfleet preflight -o json | jq '.checks[] | select(.status == "error")'`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return p.run(cmd) },
	}
	p.flags(cmd)
	return cmd
}

func (p *preflightFlags) flags(cmd *cobra.Command) {
	configFlag(cmd, &p.options.ConfigFile, "/etc/redfleet/agent.toml")
	f := cmd.Flags()
	f.StringVar(&p.options.SpecFile, "spec", "", "the fleet's spec `FILE` (default: the spec in Consul, else this node's last goal)")
	f.StringVar(&p.options.Node, "node", "", "`NAME` of this node, before there is an agent.toml (default: the host name)")
	f.StringVar(&p.options.Address, "address", "", "`ADDRESS` of this node, before there is an agent.toml (default: the only one)")
	f.StringArrayVar(&p.peers, "peer", nil, "`NODE=ADDRESS` of another node that has not reported yet; repeatable")
	f.StringArrayVar(&p.ignore, "ignore", nil, "`NAME` of a check whose warning or error does not count; repeatable")
	f.DurationVar(&p.options.Listen, "listen", 0, "how long this node's free ports answer preflights of other nodes, `TIME` as in 30s")
	f.BoolVar(&p.fix, "fix", false, "show which kernel settings would be set, ask, and set them")
	f.BoolVar(&p.yes, "yes", false, "do not ask")
	_ = cmd.MarkFlagFilename("spec", "toml")
	choices(cmd, "ignore", preflight.Names())
	p.conn.flags(cmd)
	p.out.flag(cmd)
}

func (p *preflightFlags) run(cmd *cobra.Command) error {
	if err := p.settle(); err != nil {
		return err
	}
	if err := p.connect(); err != nil {
		return err
	}
	if p.options.Reader != nil {
		defer p.options.Reader.Close()
	}
	in, closeOwn, err := preflight.Assemble(cmd.Context(), p.options)
	if err != nil {
		return err
	}
	defer closeOwn()
	d, err := p.check(cmd.Context(), in)
	if err != nil {
		return err
	}
	if p.fix {
		if d, err = p.mend(cmd, in, d); err != nil {
			return err
		}
	}
	if p.out.json() {
		err = writeJSON(cmd.OutOrStdout(), d)
	} else {
		err = view.Preflight(cmd.OutOrStdout(), d, style(cmd.OutOrStdout()))
	}
	if err == nil && !d.OK {
		return &exitError{code: exitCheckFailed}
	}
	return err
}

// connect creates the client for reading records if flags or the environment configure one. It then
// clears Consul's environment variables, which the agent does not have.
func (p *preflightFlags) connect() error {
	o := &p.options
	o.Fleet = cmp.Or(p.conn.fleet, os.Getenv("REDFLEET_FLEET"))
	o.ConsulAddress = cmp.Or(p.conn.consul, os.Getenv("CONSUL_HTTP_ADDR"))
	if cmp.Or(o.ConsulAddress, p.conn.tokenFile, os.Getenv("CONSUL_HTTP_TOKEN"), os.Getenv("CONSUL_HTTP_TOKEN_FILE")) != "" {
		p.conn.config = o.ConfigFile
		o.Reader, o.ReaderErr = p.conn.client()
	}
	if _, sets, err := specfile.AgentSettings(o.ConfigFile); !sets && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		env, err := consul.ReadEnvironment() // join will pass these settings to the agent
		if err != nil {
			return err
		}
		o.Access = &consul.Options{Address: cmp.Or(o.ConsulAddress, specfile.DefaultConsul), TLS: env.TLS, Auth: env.Auth}
	}
	return consul.ForgetEnvironment()
}

// mend shows the fix, applies it after confirmation and reruns the checks.
func (p *preflightFlags) mend(cmd *cobra.Command, in *preflight.Input, d preflight.Document) (preflight.Document, error) {
	w := cmd.ErrOrStderr()
	fix := preflight.FixOf(in, d)
	if fix.Empty() {
		fmt.Fprintln(w, "nothing that --fix could set is wrong")
		return d, nil
	}
	if err := view.Fix(w, fix, style(w)); err != nil {
		return d, err
	}
	if !p.yes && !confirmed(cmd.InOrStdin(), w, "Set this?") {
		fmt.Fprintln(w, "nothing was set")
		return d, nil
	}
	told, good := fix.Apply(cmd.Context(), in, effect.New(nil))
	for _, line := range told {
		fmt.Fprintln(w, line)
	}
	if !good {
		fmt.Fprintln(w, "not all of it is in force; a process that runs keeps what it had")
	}
	return p.check(cmd.Context(), in)
}

// confirmed prints question and reports whether the answer is yes.
func confirmed(in io.Reader, w io.Writer, question string) bool {
	fmt.Fprintf(w, "%s [y/N] ", question)
	return saidYes(in)
}

// saidYes reads a line and reports whether it is "y" or "yes". An interrupt means no.
func saidYes(in io.Reader) bool {
	var answer string
	err := textfile.Waiting(func() error {
		answer, _ = bufio.NewReader(in).ReadString('\n')
		return nil
	})
	if err != nil {
		return false
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

func (p *preflightFlags) check(ctx context.Context, in *preflight.Input) (preflight.Document, error) {
	ignore := slices.Concat(p.ignore, in.Config.PreflightIgnore)
	if p.options.Listen > 0 {
		return preflight.RunListening(ctx, in, ignore)
	}
	return preflight.Run(ctx, in, ignore), nil
}

// settle validates the flags.
func (p *preflightFlags) settle() error {
	if err := preflight.CheckNames(p.ignore); err != nil {
		return usagef("--ignore: %w", err)
	}
	if p.fix && p.options.Listen > 0 {
		return usagef("--fix and --listen are two things: run one after the other")
	}
	if p.fix && p.out.json() && !p.yes {
		return usagef("--fix asks before it sets anything, which -o json leaves no room for; give --yes too")
	}
	p.options.Peers = map[string]string{}
	for _, text := range p.peers {
		node, address, _ := strings.Cut(text, "=")
		if _, err := netip.ParseAddr(address); err != nil || !fleet.ValidName(node) {
			return usagef("%q is no peer; write NODE=ADDRESS, as in n2=10.0.0.12", text)
		}
		p.options.Peers[node] = address
	}
	if p.options.Listen < 0 || p.options.Listen > 10*time.Minute {
		return usagef("--listen %v: give a time up to 10m, as in 30s", p.options.Listen)
	}
	return nil
}
