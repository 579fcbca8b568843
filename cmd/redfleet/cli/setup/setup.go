// Package setup defines the commands that create a fleet, add hosts to it and remove it, and the local lab.
package setup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/manpage"
	"github.com/redfleet/redfleet/internal/version"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App, b Build) []*cobra.Command {
	return []*cobra.Command{newLab(), newInit(), newDeploy(app), newMaintain(app), newPull(app), newPreflight(), newJoin(),
		newUninstall(app), newFleet(app), newMan(), newVersion(b)}
}

func newMan() *cobra.Command {
	var date string
	cmd := &cobra.Command{
		Use:   "man DIR",
		Short: "Generate a manual page for each command",
		Long: `Writes a manual page for each command to DIR, creating the directory if needed. The redfleet packages include these
pages, so you need this only if you installed the standalone binary.`,
		Example: `  redfleet man /usr/local/share/man/man1
  man redfleet-status`,
		Args: cmdutil.ExactArgs("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			when, err := time.Parse(time.DateOnly, date)
			if err != nil {
				return admin.Usagef("--date is %q; use a date such as 2026-01-31", date)
			}
			return manpage.WriteAll(cmd.Root(), args[0], when)
		},
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
	}
	cmd.Flags().StringVar(&date, "date", time.Now().UTC().Format(time.DateOnly), "the `DAY` in the pages' footers (default: today)")
	cmd.Flags().Lookup("date").DefValue = "" // keep the help and man pages reproducible
	return cmd
}

// Build identifies this binary. Its JSON form is documented.
type Build struct {
	Version string `json:"version"`
	// Commit is present in a build from a Git checkout. Modified is true if it had uncommitted changes.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersion(b Build) *cobra.Command {
	var out cmdutil.Format
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the redfleet version",
		Example: `  redfleet version
  redfleet version -o json`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if out.JSON() {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(b)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), b)
			return err
		},
	}
	out.AddFlag(cmd)
	return cmd
}

// String formats the build on one line.
func (b Build) String() string {
	text := "redfleet " + b.Version
	if b.Commit != "" {
		text += " (" + b.Commit[:min(12, len(b.Commit))]
		if b.Modified {
			text += ", modified"
		}
		text += ")"
	}
	return text + " " + b.Go + " " + b.Platform
}

// ReadBuild returns the build information embedded by the linker. release, if set, is the version.
func ReadBuild(release string) Build {
	b := Build{Version: cmp.Or(release, version.Latest), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = cmp.Or(release, version.OfModule(info.Main.Version))
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}
