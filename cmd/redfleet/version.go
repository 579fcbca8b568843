package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// build identifies this binary. Its JSON form is documented.
type build struct {
	Version string `json:"version"`
	// Commit is present in a build from a Git checkout. Modified is true if it had uncommitted changes.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersion() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the redfleet version",
		Example: `  redfleet version
  redfleet version -o json`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			b := thisBuild()
			if out.json() {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(b)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), b)
			return err
		},
	}
	out.flag(cmd)
	return cmd
}

// String formats the build on one line.
func (b build) String() string {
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

// release is set from packaging/version.sh by `make build` and package builds. `go install` leaves
// it empty.
var release string

// thisBuild returns the build information embedded by the linker.
func thisBuild() build {
	b := build{Version: "unknown", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = cmp.Or(release, strings.TrimPrefix(info.Main.Version, "v"))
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
