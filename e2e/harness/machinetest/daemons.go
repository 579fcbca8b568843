package machinetest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/e2e/harness/machine"
)

const daemons = "redfleet-agent.service redfleet-coordinator.service"

// DisableDaemonsAndPowerOff powers off the nodes, which then boot without Consul, agents and
// coordinators.
func DisableDaemonsAndPowerOff(ctx context.Context, nodes []*machine.Node) error {
	err := Parallel(nodes, func(n *machine.Node) error {
		return Try(ctx, n, "sh", "-ec", "systemctl mask --quiet "+daemons+"; systemctl disable --quiet consul.service")
	})
	return errors.Join(err, Parallel(nodes, func(n *machine.Node) error { return n.PowerOff(ctx) }))
}

// EnableDaemons starts what DisableDaemonsAndPowerOff disabled. It fails if any of it was running.
func EnableDaemons(ctx context.Context, nodes []*machine.Node) error {
	return Parallel(nodes, func(n *machine.Node) error {
		for unit := range strings.FieldsSeq(daemons + " consul.service") {
			if pid := Systemctl(ctx, n, "show", "--value", "--property=MainPID", unit); pid != "0" {
				return fmt.Errorf("%s on %s has the PID %q although it is disabled", unit, n.Name, pid)
			}
		}
		return Try(ctx, n, "sh", "-ec", "systemctl unmask --quiet "+daemons+"; systemctl enable --quiet --now consul.service "+daemons)
	})
}
