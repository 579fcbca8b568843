package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// dirFact describes an instance directory.
type dirFact struct {
	id    fleet.InstanceID
	group string
	// groupID is the ID stored in the directory.
	groupID string
}

// fleetFacts describes redfleet's existing state on disk.
type fleetFacts struct {
	fleetID string
	dirs    []dirFact
}

func gatherFleetID(_ context.Context, in *Input) (fleetFacts, error) {
	node, err := in.storedNode()
	if err != nil {
		return fleetFacts{}, err
	}
	f := fleetFacts{fleetID: node.FleetID}
	data := in.path(in.Config.DataDir)
	entries, err := os.ReadDir(data)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	for _, e := range entries {
		id := fleet.InstanceID(e.Name())
		if _, group, _, known := id.Parts(); known && e.IsDir() {
			groupID, idErr := apply.Identity(data, id)
			if idErr != nil {
				return f, idErr
			}
			f.dirs = append(f.dirs, dirFact{id: id, group: group, groupID: groupID})
		}
	}
	return f, err
}

// checkFleetID fails if the state on disk belongs to a different fleet than Consul's (hazard K8),
// and warns of unknown groups.
func checkFleetID(in *Input, f fleetFacts) Finding {
	if f.fleetID == "" && len(f.dirs) == 0 {
		return ok("no redfleet state on this disk")
	}
	if in.State == nil {
		return in.unread()
	}
	if c := in.State.Control; c != nil && f.fleetID != "" && c.FleetID != f.fleetID {
		return fail(fmt.Sprintf("restore the correct Consul data; or, to join this node to %s again and keep its data, move %s away",
			in.Config.Fleet, in.Config.StateDir),
			"this disk belongs to fleet %s, but Consul has fleet %s under the name %s", f.fleetID, c.FleetID, in.Config.Fleet)
	}
	var foreign, unknown []string
	for _, d := range f.dirs {
		g, known := in.State.Groups[d.group]
		path := filepath.Join(in.Config.DataDir, string(d.id))
		switch {
		case known && d.groupID != "" && g.ID != d.groupID:
			foreign = append(foreign, fmt.Sprintf("%s belongs to group %s, but %s in Consul is %s", path, d.groupID, d.group, g.ID))
		case !known:
			unknown = append(unknown, path)
		}
	}
	slices.Sort(unknown)
	switch {
	case len(foreign) > 0:
		return fail("move the directories away; redfleet does not delete them", "%s", strings.Join(foreign, "; "))
	case len(unknown) > 0:
		return warn("move them away if they are not needed; a new group of the same name would consider their data when it elects a master",
			"%s: not used by any group of this fleet", strings.Join(unknown, ", "))
	}
	return ok("%s of this fleet's groups", text.Count(len(f.dirs), "directory"))
}
