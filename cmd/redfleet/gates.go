package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/fleet"
)

// gateList is the value of --skip-gate.
type gateList []fleet.Gate

func skipGateFlag(cmd *cobra.Command, gates *[]fleet.Gate) {
	all := gateNames(fleet.Gates())
	cmd.Flags().Var((*gateList)(gates), "skip-gate", "skip this `GATE` in a rolling restart, or several separated by commas: "+strings.Join(all, ", "))
	choices(cmd, "skip-gate", all)
}

func gateNames(gates []fleet.Gate) (names []string) {
	for _, g := range gates {
		names = append(names, string(g))
	}
	return names
}

func (l *gateList) Type() string { return "gates" }

func (l *gateList) String() string { return strings.Join(gateNames(*l), ",") }

func (l *gateList) Set(text string) error {
	all := gateNames(fleet.Gates())
	for name := range strings.SplitSeq(strings.ToLower(text), ",") {
		if name = strings.TrimSpace(name); !slices.Contains(all, name) {
			return fmt.Errorf("valid gates are %s, not %q%s", strings.Join(all, ", "), name, didYouMean(name, all))
		}
		*l = append(*l, fleet.Gate(name))
	}
	return nil
}
