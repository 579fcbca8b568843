package preflight

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/redfleet/redfleet/internal/config/keystore"
)

// configFacts holds errors in the agent's configuration and key.
type configFacts struct {
	fileErr, keyErr, ignoreErr error
}

func gatherConfig(ctx context.Context, in *Input) (configFacts, error) {
	f := configFacts{fileErr: in.ConfigErr, ignoreErr: CheckNames(in.Config.PreflightIgnore)}
	if f.fileErr == nil {
		_, f.keyErr = keystore.Node(ctx, in.Config.KeyFile, in.Config.Node)
	}
	return f, nil
}

func checkConfig(in *Input, f configFacts) Finding {
	switch {
	case errors.Is(f.fileErr, fs.ErrNotExist):
		return warn("redfleet join creates it; until then, specify what to check with --node, --address, --fleet and --spec",
			"%s is missing or sets nothing: this host has not joined a fleet, so the checks use flags and defaults", in.ConfigFile)
	case f.fileErr != nil:
		return fail("fix the listed lines", "%s cannot be used: %v", in.ConfigFile, f.fileErr)
	case f.ignoreErr != nil:
		return fail("fix preflight_ignore in "+in.ConfigFile, "preflight_ignore: %v", f.ignoreErr)
	case f.keyErr != nil:
		return fail("copy the fleet key from another node, or this node's own key, with mode 0600 to "+in.Config.KeyFile, "%v", f.keyErr)
	}
	return ok("%s and %s are valid", in.ConfigFile, in.Config.KeyFile)
}

func gatherSpec(_ context.Context, in *Input) (error, error) { return in.PlanErr, nil }

func checkSpec(in *Input, planErr error) Finding {
	switch {
	case planErr != nil:
		return warn("pass a spec with --spec FILE", "cannot determine this node's instances: %v", planErr)
	case len(in.Plan.Instances) == 0:
		return warn("check the node name: --node, or node in agent.toml", "%s assigns nothing to %s", in.Plan.Source, in.Config.Node)
	}
	names := make([]string, len(in.Plan.Instances))
	for i, instance := range in.Plan.Instances {
		names[i] = string(instance.ID)
	}
	return ok("%s assigns %s to %s", in.Plan.Source, strings.Join(names, ", "), in.Config.Node)
}
