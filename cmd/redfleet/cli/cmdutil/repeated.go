package cmdutil

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
)

// CheckRepeatedFlags handles single-value flags that appear more than once, for which pflag silently keeps
// the last value. Different inputs are refused, and any other repetition prints a warning. It runs before a command is
// sent to a coordinator with --api; the API itself refuses a repeated parameter.
func CheckRepeatedFlags(cmd *cobra.Command, words []string) error {
	if cmd.DisableFlagParsing { // shell completion
		return nil
	}
	given := map[string][]string{}
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.AddFlagSet(cmd.Flags())
	err := flags.ParseAll(words, func(f *pflag.Flag, value string) error {
		given[f.Name] = append(given[f.Name], value)
		return nil
	})
	flags.VisitAll(func(f *pflag.Flag) {
		values := given[f.Name]
		if len(values) < 2 || param.IsList(f) || err != nil {
			return
		}
		// The values are not printed: one can be a URL with a password.
		if !namesInput(f) || len(slices.Compact(slices.Clone(values))) == 1 {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s is given %d times; the last one is used\n", f.Name, len(values))
			return
		}
		hint := "give it once"
		if f.Name == "key" && flags.Lookup("old-key") != nil {
			hint += ", and the other keys with --old-key"
		} else if f.Name == "slots" {
			hint += ", with commas between the ranges"
		}
		err = admin.Usagef("--%s is given %d times, and only one can be used; %s", f.Name, len(values), hint)
	})
	return err
}

// namesInput reports whether a flag names something that the command reads. The placeholder in the flag's help text
// decides, so a new `FILE` flag counts as an input unless it is listed here as an output.
func namesInput(f *pflag.Flag) bool {
	placeholder, _ := pflag.UnquoteUsage(f)
	switch f.Name {
	case "out", "spec-out", "create", "svg", "history":
		return false
	case "from":
		return placeholder != "NODE"
	case "backup", "of", "event", "slots", "server", "master-name":
		return true
	}
	return placeholder == "FILE" || placeholder == "PATH"
}
