package main

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/internal/fleet"
)

// newRoot builds the command tree. It sets the outputs first, because cobra's completion command
// captures its writer on creation.
func newRoot(stdout, stderr io.Writer) *cobra.Command {
	root := family(&cobra.Command{
		Use:   "redfleet",
		Short: "Highly available Redis and Valkey on plain Linux hosts and VMs",
		Long: `redfleet deploys and manages highly available Redis and Valkey on plain Linux hosts and VMs.

An agent on each node runs redis-server and redis-sentinel. A coordinator elects the first master, keeps credentials
in sync and verifies the health of each group. They share state through Consul.`,
		Example: `  redfleet lab up                  # start and verify three nodes on loopback addresses
  . .lab/env                       # point the commands below at that lab
  redfleet status
  redfleet verify && echo good`,
		SilenceErrors: true,
		SilenceUsage:  true,
	})
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.AddCommand(
		newAgent(), newFence(), newYield(), newPreflight(), newCoordinator(), newProxy(), newDevConsul(), newLab(),
		newStatus(), newVerify(), newNodes(), newDrain(), newUndrain(), newOperations(), newEvents(), newNotify(), newReplay(), newAudit(), newAdopt(), newTakeover(),
		newInit(), newJoin(), newSpec(), newPlan(), newApply(), newRestart(), newFleet(), newNode(), newGroup(), newRole(), newCluster(), newCredentials(), newKey(), newTLS(), newBackup(), newRestore(), newImport(), newRecover(), newFailover(), newSites(), newDrill(), newMan(), newVersion(),
	)
	offer(root)
	root.SetFlagErrorFunc(flagError)
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "completion":
			completionExamples(family(cmd))
		case "help":
			cmd.Run, cmd.RunE = nil, help
		}
	}
	return root
}

// family sets up a parent command that prints its help when run alone and suggests the closest
// match for an unknown subcommand.
func family(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		var known []string
		for _, sub := range cmd.Commands() {
			if !sub.Hidden {
				known = append(known, sub.Name())
			}
		}
		return usagef("unknown command %q%s; see: %s --help", args[0], didYouMean(args[0], known), cmd.CommandPath())
	}
	return cmd
}

// help replaces cobra's help command, which ignores unknown subcommands.
func help(cmd *cobra.Command, args []string) error {
	found, rest, err := cmd.Root().Find(args)
	switch {
	case err != nil:
		return usagef("%w", err)
	case len(rest) > 0 && found.HasSubCommands():
		return found.RunE(found, rest) // family suggests the closest match
	}
	found.InitDefaultHelpFlag()
	return found.Help()
}

func didYouMean(word string, known []string) string {
	if near, ok := fleet.Nearest(word, known); ok {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

var unknownFlag = regexp.MustCompile(`^unknown flag: --(.*)$`)

// flagError converts a flag error to a usage error, suggesting the closest match for an unknown
// flag.
func flagError(cmd *cobra.Command, err error) error {
	found := unknownFlag.FindStringSubmatch(err.Error())
	if found == nil {
		return usagef("%w; see: %s --help", err, cmd.CommandPath())
	}
	var known []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	hint := ""
	if near, ok := fleet.Nearest(found[1], known); ok {
		hint = fmt.Sprintf("; did you mean --%s?", near)
	}
	return usagef("unknown flag --%s%s; see: %s --help", found[1], hint, cmd.CommandPath())
}

// usage wraps check so that it returns usage errors.
func usage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return usagef("%w; usage: %s", err, cmd.UseLine())
		}
		return nil
	}
}

// args requires exactly the given arguments, named as in the usage line.
func args(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		switch {
		case len(given) < len(names):
			return usagef("%s is missing; usage: %s", names[len(given)], cmd.UseLine())
		case len(given) > len(names):
			return usagef("unexpected argument %q; usage: %s", given[len(names)], cmd.UseLine())
		}
		return nil
	}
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
