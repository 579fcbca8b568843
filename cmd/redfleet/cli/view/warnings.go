package view

import (
	"strings"
)

// groupWarnings returns the warnings as indented lines, each preceded by a line break.
func groupWarnings(warnings []string, s Style) (lines string) {
	for _, warning := range warnings {
		lines += "\n" + paragraph(s.warn("warning:")+" "+warning, s.remainingWidth(2))
	}
	return strings.ReplaceAll(lines, "\n", "\n  ")
}
