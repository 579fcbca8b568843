// Package cli assembles the command line. Each group of --help is a subpackage, which holds only flags, help texts and
// rendering; what a command does is in the package of the same name below admin.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/connect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/daemon"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/security"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/setup"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/spec"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/text"
)

// Run executes args and returns the exit code. Data goes to stdout, everything else to stderr. Control characters
// are escaped on both. release is the version, if the linker has set one.
func Run(ctx context.Context, release string, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stdout, stderr = terminal.NewWriter(stdout), terminal.NewWriter(stderr)
	root := treeFor(args, release, stdout, stderr)
	root.SetIn(stdin)
	root.SetArgs(args)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		return cmp.Or(checkPlatform(cmd, runtime.GOOS), cmdutil.CheckRepeatedFlags(cmd, args))
	}
	cmd, err := root.ExecuteContextC(ctx)
	name, _ := cmd.Flags().GetString("fleet") // empty if there is no such flag
	end := cmdutil.End(err, cmdutil.Name(cmd), cmp.Or(name, os.Getenv("REDFLEET_FLEET")))
	var dial *consul.DialError
	if end.Do == "" && errors.As(err, &dial) && cmd.Flags().Lookup("consul") != nil {
		end.Do = "check that Consul is running, or set --consul"
	}
	if end.Error != "" {
		fmt.Fprintf(stderr, "%s: %s\n", cmd.CommandPath(), end.Error)
	}
	if end.Do != "" {
		fmt.Fprintln(stderr, "next:", end.Do)
	}
	return end.Exit
}

// treeFor returns a command tree that can run args. The agent's has only the daemons, because each of its garbage
// collections would scan the other commands.
func treeFor(args []string, release string, stdout, stderr io.Writer) *cobra.Command {
	if len(args) == 0 || args[0] != "agent" {
		root, _ := New(release, stdout, stderr)
		return root
	}
	build := setup.ReadBuild(release)
	root := newRoot(build.String(), stdout, stderr)
	addGroup(root, "daemon", "", daemon.Commands(&cmdutil.App{Version: build.Version}))
	return root
}

// New builds the whole command tree.
func New(release string, stdout, stderr io.Writer) (*cobra.Command, *cmdutil.App) {
	build := setup.ReadBuild(release)
	app := &cmdutil.App{Version: build.Version}
	root := newRoot(build.String(), stdout, stderr)
	addGroup(root, "inspect", "Inspect a fleet:", inspect.Commands(app))
	addGroup(root, "connect", "Connect to a group:", connect.Commands(app))
	addGroup(root, "spec", "Change the spec:", spec.Commands(app))
	addGroup(root, "ops", "Operate groups and nodes:", ops.Commands(app))
	addGroup(root, "data", "Back up, restore and migrate data:", data.Commands(app))
	addGroup(root, "security", "Manage credentials and access:", security.Commands(app))
	addGroup(root, "setup", "Set up a fleet:", setup.Commands(app, build))
	addGroup(root, "daemon", "Daemons and systemd hooks:", daemon.Commands(app))
	app.Finish()
	addAliases(root)
	root.SetHelpCommandGroupID("setup")
	root.SetCompletionCommandGroupID("setup")
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	completionExamples(cmdutil.Parent(find(root, "completion")))
	find(root, "help").RunE = help
	return root, app
}

// newRoot returns the root without commands. It sets the outputs first, because cobra's completion command captures its
// writer on creation.
func newRoot(version string, stdout, stderr io.Writer) *cobra.Command {
	root := cmdutil.Parent(&cobra.Command{
		Use:   "redfleet",
		Short: "Highly available Redis and Valkey on plain Linux hosts and VMs",
		Long: `redfleet deploys and manages highly available Redis and Valkey on plain Linux hosts and VMs.

An agent on each node runs redis-server and redis-sentinel. A coordinator elects the first master, keeps credentials
in sync and verifies the health of each group. They share state through Consul.`,
		Example: `  redfleet lab up                  # start and verify three nodes on loopback addresses
  . .lab/env                       # point the commands below at that lab
  redfleet status
  redfleet verify && echo good`,
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
	})
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.SetVersionTemplate("{{.Version}}\n")
	root.Flags().Bool("version", false, "print the redfleet version")
	root.Flags().Lookup("version").Hidden = true // help shows `redfleet version`
	root.SetFlagErrorFunc(flagError)
	return root
}

func addGroup(root *cobra.Command, id, title string, commands []*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
		root.AddCommand(cmd)
	}
}

// addAliases adds spellings that an operator would guess, such as "node drain". Help does not list them.
func addAliases(root *cobra.Command) {
	for _, a := range []struct{ parent, name, target string }{
		{"group", "list", "status"},
		{"node", "list", "nodes"},
		{"node", "drain", "drain"},
		{"node", "undrain", "undrain"},
		{"operations", "list", "operations"},
	} {
		find(root, a.parent).AddCommand(cmdutil.Alias(a.name, find(root, a.target)))
	}
}

func find(root *cobra.Command, name string) *cobra.Command {
	cmd, _, _ := root.Find([]string{name}) // the names are constants
	return cmd
}

// help replaces cobra's help command, which ignores unknown subcommands.
func help(cmd *cobra.Command, args []string) error {
	found, rest, err := cmd.Root().Find(args)
	switch {
	case err != nil:
		return admin.Usagef("%w", err)
	case len(rest) > 0 && found.HasSubCommands():
		return found.RunE(found, rest) // it suggests the closest match
	}
	found.InitDefaultHelpFlag()
	return found.Help()
}

// flagError converts a flag error to a usage error, suggesting the closest match for an unknown
// flag.
func flagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) || unknown.GetSpecifiedShortnames() != "" {
		return admin.Usagef("%w; see: %s --help", err, cmd.CommandPath())
	}
	var known []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	hint := ""
	if near, ok := text.Nearest(unknown.GetSpecifiedName(), known); ok {
		hint = fmt.Sprintf("; did you mean --%s?", near)
	}
	return admin.Usagef("unknown flag --%s%s; see: %s --help", unknown.GetSpecifiedName(), hint, cmd.CommandPath())
}

func completionExamples(cmd *cobra.Command) {
	cmd.Example = "  redfleet completion bash > /etc/bash_completion.d/redfleet"
	for _, shell := range cmd.Commands() {
		shell.Example = fmt.Sprintf("  redfleet completion %s > %s", shell.Name(), map[string]string{
			"bash": "/etc/bash_completion.d/redfleet",
			"zsh":  `"${fpath[1]}/_redfleet"`,
			"fish": "~/.config/fish/completions/redfleet.fish",
		}[shell.Name()])
		if strings.HasSuffix(shell.Example, "> ") {
			shell.Example = "  redfleet completion " + shell.Name() + " > redfleet." + shell.Name()
		}
	}
}
