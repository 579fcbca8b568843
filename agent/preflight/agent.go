package preflight

import (
	"context"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// ForAgent returns the input for the checks that an agent runs itself. It includes the fleet's
// records if the client's token may read them.
func ForAgent(ctx context.Context, config specfile.AgentConfig, goal fleet.Goal, client *consul.Client) *Input {
	in := &Input{
		Config: config, ConfigFile: "agent.toml", Plan: OfGoal(goal), Consul: client, Systemd: systemd.Version,
		Unattended: true,
	}
	in.distro = in.inspectDistro(ctx)
	in.load(ctx, client)
	return in
}
