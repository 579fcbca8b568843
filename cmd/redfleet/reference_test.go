package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/manpage"
	"github.com/redfleet/redfleet/e2e/arch/refdocs/doctest"
)

// referenceSections assigns each top-level command to a table of cli.md.
var referenceSections = map[string][]string{
	"inspect":   {"status", "alerts", "top", "slowlog", "clients", "report", "verify", "compare", "nodes", "events", "replay", "audit", "notify"},
	"configure": {"spec", "plan", "apply", "operations", "group"},
	"maintain":  {"maintain", "failover", "restart", "drain", "undrain", "node", "drill", "cluster"},
	"connect":   {"cli", "url"},
	"recover":   {"backup", "restore", "adopt", "import", "site", "recover"},
	"security":  {"credentials", "user", "tls", "key", "role"},
	"install":   {"init", "deploy", "pull", "preflight", "join", "uninstall", "fleet", "lab", "agent", "coordinator", "proxy", "run", "fence", "yield", "version", "completion", "man"},
}

// TestReferenceCommands generates the commands and flags in docs/reference/cli.md.
func TestReferenceCommands(t *testing.T) {
	blocks, unlisted := map[string]string{}, map[string]*cobra.Command{}
	root := newRoot(io.Discard, io.Discard)
	for _, cmd := range root.Commands() {
		if manpage.Documented(cmd) {
			unlisted[cmd.Name()] = cmd
		}
	}
	common := documentedFlags(unlisted["nodes"]) // nodes has only the common flags
	for section, names := range referenceSections {
		blocks[section] = doctest.Header("Command", "Purpose")
		for _, name := range names {
			if unlisted[name] == nil {
				t.Fatalf("referenceSections has the unknown or repeated command %s", name)
			}
			for _, cmd := range documentedCommands(unlisted[name]) {
				use := strings.TrimPrefix(cmd.Parent().CommandPath()+" "+cmd.Use, "redfleet ")
				blocks[section] += doctest.Row(doctest.Code(use), cmd.Short+".")
			}
			delete(unlisted, name)
		}
	}
	for name := range unlisted {
		t.Errorf("add the command %s to referenceSections", name)
	}
	for _, cmd := range documentedCommands(root) {
		blocks["flags"] += flagReference(cmd, common)
	}
	doctest.Blocks(t, "../../docs/reference/cli.md", "commands", blocks)
}

// documentedCommands returns cmd and its visible descendants, except those that only group others.
func documentedCommands(cmd *cobra.Command) (all []*cobra.Command) {
	if !manpage.Documented(cmd) {
		return nil
	}
	if !cmd.HasSubCommands() || cmd.LocalNonPersistentFlags().HasAvailableFlags() {
		all = append(all, cmd)
	}
	for _, sub := range cmd.Commands() {
		all = append(all, documentedCommands(sub)...)
	}
	return all
}

func documentedFlags(cmd *cobra.Command) []manpage.Item {
	return slices.Concat(manpage.Options("", cmd.NonInheritedFlags()).Items, manpage.Options("", cmd.InheritedFlags()).Items)
}

// flagReference returns the section on cmd's flags, or "" if it has none. Common flags are only
// named, unless cmd describes them differently.
func flagReference(cmd *cobra.Command, common []manpage.Item) string {
	var text string
	var names []string
	escape := strings.NewReplacer("<", `\<`, "*", `\*`)
	for _, item := range documentedFlags(cmd) {
		if slices.Contains(common, item) {
			names = append(names, strings.TrimSuffix(strings.Fields(item.Term)[0], ","))
		} else {
			text += doctest.Row(doctest.Code(item.Term), escape.Replace(item.Text))
		}
	}
	if text != "" {
		text = "\n" + doctest.Header("Flag", "Description") + text
	}
	if len(names) > 0 {
		text += "\nCommon flags: " + doctest.Code(names...) + ".\n"
	}
	if text == "" {
		return ""
	}
	return "\n### " + cmd.CommandPath() + "\n" + text
}
