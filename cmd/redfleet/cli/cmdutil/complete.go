package cmdutil

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
)

// completionTimeout is how long a shell waits for names from Consul.
const completionTimeout = time.Second

// Choices sets the shell completions for a flag.
func Choices(cmd *cobra.Command, flag string, values []string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
}

// completeChoices registers the completions of the flags that know their values.
func completeChoices(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if list, ok := f.Value.(interface{ Choices() []string }); ok {
			Choices(cmd, f.Name, list.Choices())
		}
	})
}

// CompleteSpecFile offers TOML files.

func CompleteSpecFile(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return []cobra.Completion{"toml"}, cobra.ShellCompDirectiveFilterFileExt
}

// CompleteGroups offers the names of the fleet's groups as the first argument.
func CompleteGroups(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return CompleteFirst(func(w admin.State) (names []cobra.Completion) {
		for _, g := range w.Groups {
			names = append(names, g.Name)
		}
		return names
	})(cmd, args, begun)
}

// CompleteFirst offers names as the first argument.
func CompleteFirst(names func(admin.State) []cobra.Completion) cobra.CompletionFunc {
	return Complete(func(w admin.State, args []string) []cobra.Completion {
		if len(args) > 0 {
			return nil
		}
		return names(w)
	})
}

// Complete offers names from the fleet, or nothing if Consul is unreachable or the command uses the API.

func Complete(names func(w admin.State, args []string) []cobra.Completion) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if apiAddress(cmd) != "" {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		target := &Connection{Fleet: flagText(cmd, "fleet"), Address: flagText(cmd, "consul"), TokenFile: flagText(cmd, "token-file"), cmd: cmd}
		w, err := (&admin.Client{Target: target}).Begin("", admin.Unattended{}).LoadOnce(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return names(w, args), cobra.ShellCompDirectiveNoFileComp
	}
}
