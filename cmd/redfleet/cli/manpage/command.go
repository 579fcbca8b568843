package manpage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// WriteAll writes <dir>/<command>.1 for cmd and its visible subcommands.
func WriteAll(cmd *cobra.Command, dir string, date time.Time) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("creating the directory for the manual pages: %w", err)
	}
	page := pageOf(cmd)
	var text strings.Builder
	if err := page.Write(&text, date); err != nil {
		return fmt.Errorf("rendering the manual page %s: %w", page.Name, err)
	}
	if err := renameio.WriteFile(filepath.Join(dir, page.Name+".1"), []byte(text.String()), 0o644); err != nil {
		return fmt.Errorf("writing the manual page %s: %w", page.Name, err)
	}
	for _, sub := range cmd.Commands() {
		if !Documented(sub) {
			continue
		}
		if err := WriteAll(sub, dir, date); err != nil {
			return err
		}
	}
	return nil
}

// Documented excludes hidden commands and cobra's help.
func Documented(cmd *cobra.Command) bool { return !cmd.Hidden && cmd.Name() != "help" }

func pageOf(cmd *cobra.Command) Page {
	p := Page{
		Name:        pageName(cmd),
		Summary:     strings.ToLower(cmd.Short[:1]) + cmd.Short[1:],
		Synopsis:    []string{cmd.UseLine()},
		Description: cmd.Long,
		Examples:    cmd.Example,
	}
	if p.Description == "" {
		p.Description = cmd.Short + "."
	}
	commands := Section{Title: "COMMANDS"}
	for _, sub := range cmd.Commands() {
		if Documented(sub) {
			commands.Items = append(commands.Items, Item{Term: sub.CommandPath(), Text: sub.Short + "."})
			p.SeeAlso = append(p.SeeAlso, pageName(sub))
		}
	}
	p.Sections = []Section{commands,
		Options("OPTIONS", cmd.NonInheritedFlags()),
		Options("INHERITED OPTIONS", cmd.InheritedFlags())}
	if cmd.HasParent() {
		p.SeeAlso = append([]string{pageName(cmd.Parent())}, p.SeeAlso...)
	}
	return p
}

func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// Options returns a section that describes the visible flags.

func Options(title string, flags *pflag.FlagSet) Section {
	s := Section{Title: title}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		term := "--" + f.Name
		if f.Shorthand != "" {
			term = "-" + f.Shorthand + ", " + term
		}
		if value != "" {
			term += " " + value
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			text += fmt.Sprintf(" (default %s)", f.DefValue)
		}
		s.Items = append(s.Items, Item{Term: term, Text: text})
	})
	return s
}
