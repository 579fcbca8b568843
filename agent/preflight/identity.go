package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

type identityFacts struct {
	machineID string
	agent     string
}

func gatherIdentity(_ context.Context, in *Input) (identityFacts, error) {
	var f identityFacts
	id, err := in.read("/etc/machine-id")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	f.machineID = id
	node, err := in.storedNode()
	f.agent = node.Agent
	return f, err
}

// checkMachineID looks for another node with the same machine-id (hazard M4).
func checkMachineID(in *Input, f identityFacts) Finding {
	if f.machineID == "" || f.machineID == "uninitialized" {
		return fail("generate one with systemd-machine-id-setup", "/etc/machine-id is empty")
	}
	if in.State == nil {
		return in.unread()
	}
	var same []string
	for node, r := range in.others() {
		if r.Report.MachineID == f.machineID {
			same = append(same, fmt.Sprintf("%s (%s)", node, r.Report.Address))
		}
	}
	if len(same) > 0 {
		slices.Sort(same)
		return fail("on the clone, run: rm /etc/machine-id /var/lib/dbus/machine-id; systemd-machine-id-setup; reboot",
			"%s (%s) has the machine-id of %s, %s: one was cloned from the other", in.Config.Node, in.Config.Address, strings.Join(same, ", "), f.machineID)
	}
	return ok("%s is not used by the %s", f.machineID, text.Count(len(in.others()), "other node"))
}

// checkNodeName looks for another host with this node's name or address (hazard M4).
func checkNodeName(in *Input, f identityFacts) Finding {
	if in.State == nil {
		return in.unread()
	}
	for node, r := range in.others() {
		if r.Alive && r.Report.Address == in.Config.Address && in.Config.Address != "" {
			return fail("give one of the two another address in agent.toml", "%s and %s both report the address %s", in.Config.Node, node, in.Config.Address)
		}
	}
	r, found := in.State.Reports[in.Config.Node]
	theirs := r.Report
	switch {
	case !found || theirs.Node == "":
		return ok("no node has reported as %s", in.Config.Node)
	case f.agent != "" && theirs.Agent == f.agent && theirs.Address == in.Config.Address:
		return ok("%s belongs to this host, which has reported from %s", in.Config.Node, theirs.Address)
	case !r.Alive && theirs.MachineID == f.machineID:
		return ok("%s belongs to this host, which previously reported from %s", in.Config.Node, theirs.Address)
	case !r.Alive:
		return warn("nothing, if this host replaces it; otherwise set another node name in agent.toml",
			"%s was the name of another host, at %s, whose agent is offline; this one is at %s", in.Config.Node, theirs.Address, in.Config.Address)
	case theirs.MachineID == f.machineID && theirs.Address == in.Config.Address:
		return ok("%s belongs to this host, which reports from %s", in.Config.Node, theirs.Address)
	}
	return fail("give one of them another name in its agent.toml; if this host only changed its address, wait 4 minutes for the name to be released",
		"another agent is running as %s at %s; this one is at %s", in.Config.Node, theirs.Address, in.Config.Address)
}

// others returns the reports of all other nodes.
func (in *Input) others() map[string]fleet.ReportRecord {
	out := maps.Clone(in.State.Reports)
	delete(out, in.Config.Node)
	return out
}
