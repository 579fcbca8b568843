package ops

import (
	"context"
	"fmt"
	"path/filepath"

	machine "github.com/redfleet/redfleet/agent/drill"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

// injectInLab returns the function that injects a drill's fault, if the master is a node of the lab in dir, and otherwise nil.
// A lab's processes belong to the user, so this needs neither root nor another host.
func injectInLab(dir string, o rehearsal.Options, node string, addr fleet.Addr) (func(context.Context) error, error) {
	if dir == "" || len(o.Via) > 0 || !o.Kind.OnNode() {
		return nil, nil
	}
	cfg, err := specfile.ReadAgent(filepath.Join(dir, node, "agent.toml"))
	if err != nil || cfg.Fleet != o.Fleet || fleet.Host(cfg.Address) != addr.Host { // flags have selected another fleet
		return nil, nil
	}
	if o.Kind == drill.Isolate {
		return nil, fmt.Errorf("the nodes of a lab share one host, so none can be isolated; nothing was changed; "+
			"use redfleet drill kill %s, or the Vagrant lab", o.Group)
	}
	return func(ctx context.Context) error {
		g, err := machine.Instance(cfg, o.Group, o.Shard)
		if err != nil {
			return err
		}
		pid, err := machine.Kill(ctx, cfg, g, o.Effects)
		if err == nil {
			o.Progress("killed %s on %s (pid %d)", g.ID, node, pid)
		}
		return err
	}, nil
}
