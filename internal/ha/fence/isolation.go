package fence

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CodeIsolated is the fleet.InstanceReport.Code of a running master whose agent has paused its writes, because the other
// nodes do not confirm it.
const CodeIsolated fleet.Code = "isolated"

// HowToWriteAlone names the command that lets such a master accept writes, and its risk.
func HowToWriteAlone(node string, id fleet.InstanceID) string {
	return fmt.Sprintf("If they are down, and not serving behind a partition, let direct clients write by running "+
		"this on %s: redfleet fence %s --force %s", node, id, RuleNoMajority)
}
