// Package docs gives the web UI and the command line the manual's advice for failing checks, so that it is written
// only once.
package docs

import (
	_ "embed"
	"regexp"
	"strings"
)

// Troubleshooting is the page that has the advice, relative to the repository.
const Troubleshooting = "docs/operations/troubleshooting.md"

var (
	//go:embed reference/checks.md
	checks string
	//go:embed operations/troubleshooting.md
	troubleshooting string
)

// Advice is what to do about failing checks.
type Advice struct {
	// Checks has the anchors of the sections that apply to each check of `redfleet verify`.
	Checks map[string][]string `json:"checks"`
	// Sections has the sections of the troubleshooting page, by anchor.
	Sections map[string]Section `json:"sections"`
}

// Section is a heading and the Markdown below it.
type Section struct {
	Title string `json:"title"`
	Text  string `json:"text"`
}

// ReadAdvice parses the embedded pages.
func ReadAdvice() Advice {
	a := Advice{Checks: map[string][]string{}, Sections: map[string]Section{}}
	link := regexp.MustCompile(`troubleshooting\.md#([\w-]+)`)
	verify, _, _ := strings.Cut(checks, "\n## Preflight")
	for _, row := range regexp.MustCompile("(?m)^\\| `([\\w-]+)` \\|(.*)").FindAllStringSubmatch(verify, -1) {
		for _, found := range link.FindAllStringSubmatch(row[2], -1) {
			a.Checks[row[1]] = append(a.Checks[row[1]], found[1])
		}
	}
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, section := range regexp.MustCompile(`(?m)^##+ `).Split(troubleshooting, -1)[1:] {
		title, text, _ := strings.Cut(section, "\n")
		anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
		a.Sections[anchor] = Section{title, strings.TrimSpace(text)}
	}
	return a
}
