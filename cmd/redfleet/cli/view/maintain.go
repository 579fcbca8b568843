package view

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/internal/text"
)

// Maintenance writes the result of `redfleet maintain`.
func Maintenance(w io.Writer, r deploy.MaintainResult, failed bool) error {
	var b strings.Builder
	line := func(label string, items []string) {
		if len(items) > 0 {
			fmt.Fprintf(&b, "  %-9s %s\n", label, strings.Join(items, ", "))
		}
	}
	switch {
	case r.DryRun:
		reboot := map[maintain.Reboot]string{maintain.RebootAlways: ", reboot", maintain.RebootIfNeeded: ", reboot if needed"}[r.Reboot]
		fmt.Fprintf(&b, "\nredfleet maintain would take these steps on each pending host: drain, run the command%s, undrain.\n", reboot)
	case failed:
		fmt.Fprintf(&b, "\nThe maintenance of fleet %s has stopped.\n", r.Fleet)
	default:
		fmt.Fprintf(&b, "\nThe maintenance of fleet %s is complete on %s.\n", r.Fleet, text.Count(len(r.Done), "host"))
	}
	line("done", r.Done)
	line("rebooted", r.Rebooted)
	line("pending", r.Pending)
	line("masters", mastersPerNode(r.Masters))
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "note: %s\n", note)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func mastersPerNode(masters []maintain.Master) (counts []string) {
	perNode := map[string]int{}
	for _, m := range masters {
		perNode[m.Node]++
	}
	for _, node := range slices.Sorted(maps.Keys(perNode)) {
		counts = append(counts, fmt.Sprintf("%d on %s", perNode[node], node))
	}
	return counts
}
