// Package manpage renders plain text as man(7) pages.
//
// It replaces cobra's generator, which parses help texts as Markdown and so drops line breaks and
// text in <angle brackets>.
//
// It is not a supported Go API.
package manpage

import (
	"fmt"
	"io"
	"strings"
	"time"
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
