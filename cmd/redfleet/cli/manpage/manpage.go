// Package manpage renders plain text as man(7) pages.
//
// It replaces cobra's generator, which parses help texts as Markdown and so drops line breaks and
// text in <angle brackets>.
package manpage

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Page is one manual page of section 1.
type Page struct {
	// Name is the page name, such as redfleet-lab-up.
	Name string
	// Summary is one line without a final period.
	Summary string
	// Synopsis holds the usage lines.
	Synopsis []string
	// Description is plain text. Blank lines separate paragraphs, and line breaks are preserved.
	Description string
	// Sections follow the description. Empty sections are omitted.
	Sections []Section
	// Examples is shown verbatim.
	Examples string
	// SeeAlso names related pages in section 1.
	SeeAlso []string
}

// Section is a titled list: options, or commands.
type Section struct {
	Title string
	Items []Item
}

// Item is a term and what it means.
type Item struct {
	Term, Text string
}

// Write renders the page with date in its footer. The output is reproducible.
func (p Page) Write(w io.Writer, date time.Time) error {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 %s redfleet \"redfleet manual\"\n.nh\n.ad l\n", quote(strings.ToUpper(p.Name)), date.UTC().Format(time.DateOnly))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", escape(p.Name), escape(p.Summary))
	b.WriteString(".SH SYNOPSIS\n")
	for i, line := range p.Synopsis {
		if i > 0 {
			b.WriteString(".br\n")
		}
		fmt.Fprintf(&b, ".B %s\n", escape(line))
	}
	b.WriteString(".SH DESCRIPTION\n")
	paragraphs(&b, p.Description)
	for _, s := range p.Sections {
		if len(s.Items) == 0 {
			continue
		}
		fmt.Fprintf(&b, ".SH %s\n", quote(s.Title))
		for _, item := range s.Items {
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escape(item.Term), escape(item.Text))
		}
	}
	if p.Examples != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n.EX\n%s\n.EE\n", escapeLines(p.Examples))
	}
	if len(p.SeeAlso) > 0 {
		b.WriteString(".SH \"SEE ALSO\"\n")
		for i, name := range p.SeeAlso {
			fmt.Fprintf(&b, ".BR %s (1)%s\n", escape(name), map[bool]string{true: ",", false: ""}[i < len(p.SeeAlso)-1])
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// paragraphs writes text with its line breaks, which lists in help texts rely on.
func paragraphs(b *strings.Builder, text string) {
	for i, paragraph := range strings.Split(strings.TrimSpace(text), "\n\n") {
		if i > 0 {
			b.WriteString(".PP\n")
		}
		b.WriteString(strings.ReplaceAll(escapeLines(paragraph), "\n", "\n.br\n"))
		b.WriteString("\n")
	}
}

// escapes replaces roff's special characters. An unescaped hyphen is rendered typographically and
// cannot be pasted into a shell.
var escapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "^", `\(ha`, "~", `\(ti`, "\t", "        ", "`", `\(ga`, "'", `\(aq`)

// escape returns text as a single escaped line.
func escape(text string) string {
	return guard(escapes.Replace(strings.ReplaceAll(strings.TrimSpace(text), "\n", " ")))
}

func escapeLines(text string) string {
	lines := strings.Split(strings.Trim(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = guard(escapes.Replace(strings.TrimRight(line, " ")))
	}
	return strings.Join(lines, "\n")
}

// guard escapes a leading period, which would start a roff request.
func guard(line string) string {
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}

// quote returns text as a single roff argument.
func quote(text string) string {
	return `"` + strings.ReplaceAll(escape(text), `"`, `\(dq`) + `"`
}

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
	p.Description = cmp.Or(p.Description, cmd.Short+".")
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
