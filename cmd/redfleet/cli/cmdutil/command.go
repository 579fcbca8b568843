// Package cmdutil turns the functions of admin's packages into commands and API handlers, and holds the flags, prompts and
// output formats that all commands share.
package cmdutil

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/agent/container"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// App is what the commands of one command tree share.
type App struct {
	Version  string
	commands []*command
}

// Options selects the optional features of a command.
type Options struct {
	// Key adds --key. Offline omits the Consul flags.
	Key, Offline bool
	// SVGUnless, if set, adds -o svg and names the boolean flag that cannot be combined with it.
	SVGUnless string
	// Documents lists a value of each JSON document, if the result has several forms.
	Documents []any
	// TextInAPI makes the API respond with text unless JSON is requested, as it did before the command had any.
	TextInAPI bool
	// WatchOnTerminal makes --watch the default for a table that this process draws on a terminal.
	WatchOnTerminal bool
}

// command is a defined command without its type parameters.
type command struct {
	Options
	cobra *cobra.Command
	// endpoint describes the command to the API. App.Finish completes it.
	endpoint api.Command
	bind     func(*pflag.FlagSet) *invocation
}

// invocation is a request that is being filled in from the command line or an API call.
type invocation struct {
	flags  *pflag.FlagSet
	params *param.Set
	format Format
	// request points to the request struct. run returns nil if there is no result.
	request any
	run     func(context.Context, *admin.Client, admin.UI) (any, error)
	render  func(*Terminal, any) error
}

// Func is the function of a command, from one of the packages below admin.
type Func[Request, Result any] = func(context.Context, *admin.Client, Request, admin.UI) (*Result, error)

// Table adapts a function of package view for Define.
func Table[Result any](table func(io.Writer, Result, view.Style) error) func(*Terminal, *Result) error {
	return func(t *Terminal, result *Result) error { return table(t.Out, *result, t.Style()) }
}

// Nothing is the renderer of a command whose previews and progress say everything.
func Nothing[Result any](*Terminal, *Result) error { return nil }

// Define completes cmd, which has the help texts, so that it calls do. The arguments and flags come from the tags of
// the request. render prints a result as text. If rbac.Commands lists the command, the API offers it too.
func Define[Request, Result any](app *App, do Func[Request, Result],
	render func(*Terminal, *Result) error, o Options, cmd *cobra.Command) *cobra.Command {
	if o.Documents == nil {
		o.Documents = []any{*new(Result)}
	}
	c := &command{Options: o, cobra: cmd, bind: func(flags *pflag.FlagSet) *invocation {
		request := new(Request)
		call := &invocation{flags: flags, params: param.Bind(flags, request), request: request}
		call.format.define(flags, o.SVGUnless != "")
		call.run = func(ctx context.Context, client *admin.Client, ui admin.UI) (result any, _ error) {
			found, err := do(ctx, client, *request, ui)
			if found != nil {
				result = found
			}
			return result, err
		}
		call.render = func(t *Terminal, result any) error { return render(t, result.(*Result)) }
		return call
	}}
	app.commands = append(app.commands, c)
	call, conn := c.bind(cmd.Flags()), &Connection{cmd: cmd}
	if !o.Offline {
		conn.AddFlags(cmd)
	}
	if o.Key {
		conn.AddKeyFlag(cmd)
	}
	completeChoices(cmd)
	c.endpoint.Params = describeParams(cmd, call)
	cmd.RunE = func(typed *cobra.Command, args []string) error {
		conn.cmd = typed // differs from cmd for an alias
		return c.run(typed, conn, call, args)
	}
	return cmd
}

func (c *command) run(cmd *cobra.Command, conn *Connection, call *invocation, args []string) error {
	if err := call.params.Complete(args); err != nil {
		return admin.Usagef("%w; usage: %s", err, cmd.UseLine())
	}
	address, onTerminal := apiAddress(cmd), !call.format.JSON() && IsTerminal(cmd.OutOrStdout())
	if c.WatchOnTerminal && onTerminal && address == "" && !call.flags.Changed("watch") {
		_ = call.flags.Set("watch", "true") // fails only for an undefined flag
	}
	if onTerminal && flagText(cmd, "watch") == "true" {
		defer cancelOnQ(cmd)()
	}
	if address != "" {
		return runRemotely(cmd, conn, address, c.endpoint, args)
	}
	if !c.endpoint.Reads {
		defer CatchSIGPIPE()()
	}
	t := &Terminal{In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr(), Format: call.format, render: call.render}
	if err := c.checkFormat(call); err != nil {
		return err
	}
	return t.finish(call.run(cmd.Context(), conn.Client(args), t))
}

// prompts reports whether the request is expected to ask for confirmation.
func (call *invocation) prompts() bool {
	request, asks := call.request.(interface{ Prompts() bool })
	return asks && request.Prompts()
}

// checkFormat rejects a request that cannot be drawn, or that would have to prompt in the middle of JSON output.
func (c *command) checkFormat(call *invocation) error {
	switch {
	case call.format == "svg" && call.flags.Lookup(c.SVGUnless).Value.String() == "true":
		return admin.Usagef("-o svg draws a single diagram and cannot be combined with --%s", c.SVGUnless)
	case !call.format.JSON() || !call.prompts():
		return nil
	case call.flags.Lookup("dry-run") != nil:
		return admin.Usagef("cannot prompt for confirmation with -o json; add --yes or --dry-run")
	}
	return CannotPrompt()
}

// CannotPrompt returns the error for a command with -o json that needs confirmation.
func CannotPrompt() error {
	return admin.Usagef("cannot prompt for confirmation with -o json; add --yes")
}

// Finish adds --api to the commands that coordinators serve. Call it once the command tree is complete.
func (app *App) Finish() {
	for _, c := range app.commands {
		role, offered := rbac.Named(Name(c.cobra))
		if !offered {
			continue
		}
		c.endpoint = api.Command{Command: role, Summary: c.cobra.Short, Description: c.cobra.Long, Params: c.endpoint.Params,
			Documents: c.Documents, TextByDefault: c.TextInAPI}
		c.cobra.Flags().String("api", "", "run the command through the coordinator at `ADDRESS`, without direct access to Consul ($REDFLEET_API)")
		param.MarkLocal(c.cobra.Flags(), "api")
	}
}

// Name returns the command as it is typed after "redfleet".
func Name(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// Alias returns a hidden command with another name that has the flags and behaviour of target, which Define has completed.
func Alias(name string, target *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:               name + strings.TrimPrefix(target.Use, target.Name()),
		Short:             target.Short,
		Hidden:            true,
		Long:              strings.TrimSpace(fmt.Sprintf("The same as %s.\n\n%s", target.CommandPath(), target.Long)),
		Example:           target.Example,
		RunE:              target.RunE,
		ValidArgsFunction: target.ValidArgsFunction,
	}
	cmd.Flags().AddFlagSet(target.Flags())
	return cmd
}

// Parent sets up a command that groups subcommands. It prints its help when run alone.
func Parent(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(subcommands...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return NoSubcommand(cmd, args)
	}
	return cmd
}

// NoSubcommand rejects any argument as an unknown subcommand, and suggests the closest match.
func NoSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var known []string
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			known = append(known, sub.Name())
		}
	}
	return admin.Usagef("unknown command %q%s; see: %s --help", args[0], admin.DidYouMean(args[0], known), cmd.CommandPath())
}

// UsageArgs wraps check so that it returns usage errors.
func UsageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return admin.Usagef("%w; usage: %s", err, cmd.UseLine())
		}
		return nil
	}
}

// ExactArgs requires exactly the given arguments, named as in the usage line.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		switch {
		case len(given) < len(names):
			return admin.Usagef("%s is missing; usage: %s", names[len(given)], cmd.UseLine())
		case len(given) > len(names):
			return admin.Usagef("unexpected argument %q; usage: %s", given[len(names)], cmd.UseLine())
		}
		return nil
	}
}

// ConfigFlag adds --config, a daemon's only flag.
func ConfigFlag(cmd *cobra.Command, config *string, standard string) {
	cmd.Flags().StringVar(config, "config", standard, "settings `FILE` of the daemon")
	param.MarkLocal(cmd.Flags(), "config")
	_ = cmd.MarkFlagFilename("config", "toml") // fails only for an undefined flag
}

// AgentFile returns the value of --config. In a container, its default is the file that `redfleet run` has written.
func AgentFile(cmd *cobra.Command, config string) string {
	if dir := strings.TrimSpace(os.Getenv("REDFLEET_DATA_DIR")); dir != "" && !cmd.Flags().Changed("config") {
		return container.SettingsFile(dir)
	}
	return config
}

// CatchSIGPIPE catches SIGPIPE until the returned function is called. A closed ssh session sends no
// SIGHUP, and writing to it would otherwise kill the command during a failover.
func CatchSIGPIPE() func() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGPIPE)
	return func() { signal.Stop(c) }
}
