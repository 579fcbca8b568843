package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
	"github.com/redfleet/redfleet/systemd"
)

// Options selects what to check. Only ConfigFile is required. Fleet, Node and Address override the
// agent's configuration, which may not exist yet.
type Options struct {
	ConfigFile, SpecFile string
	Fleet, Node, Address string
	// Agent, if set, is used instead of reading ConfigFile.
	Agent *specfile.AgentConfig
	// ConsulAddress is used if ConfigFile is missing or invalid.
	ConsulAddress string
	// Access, if set, overrides the agent's Consul options.
	Access *consul.Options
	// Reader reads the fleet's records; ReaderErr is why it is unavailable. If both are nil, the
	// agent's client is used.
	Reader    *consul.Client
	ReaderErr error
	// Peers maps the names of other nodes to addresses.
	Peers  map[string]string
	Listen time.Duration
}

// Assemble reads the agent's configuration, the spec and the fleet's records. It fails only if the
// spec file is unusable; other errors are stored in the Input. close closes the agent's Consul
// connections.
func Assemble(ctx context.Context, o Options) (in *Input, close func(), err error) {
	in = &Input{ConfigFile: o.ConfigFile, Peers: o.Peers, Listen: o.Listen, Systemd: systemd.Version, StateErr: o.ReaderErr}
	if o.Agent != nil {
		in.Config = o.Agent.WithDefaults()
	} else {
		in.Config, in.ConfigErr = readAgent(o.ConfigFile)
		in.override(o)
	}
	var spec *fleet.Spec
	if o.SpecFile != "" {
		read, _, err := specfile.ReadSpec(o.SpecFile) // "spec check" reports the warnings
		if err != nil {
			return nil, nil, err
		}
		if spec = &read; in.Config.Fleet == "" {
			in.Config.Fleet = spec.Fleet.Name
		}
		if in.Config.Fleet != spec.Fleet.Name {
			return nil, nil, fmt.Errorf("%s is the spec of fleet %q, but this node belongs to fleet %q", o.SpecFile, spec.Fleet.Name, in.Config.Fleet)
		}
	}
	reader, closeOwn := in.connect(o)
	in.load(ctx, reader)
	in.plan(spec, o.SpecFile)
	in.distro = in.inspectDistro(ctx)
	return in, closeOwn, nil
}

// readAgent treats a file without settings as missing, because the packaged file has only comments.
func readAgent(path string) (specfile.AgentConfig, error) {
	if _, sets, err := specfile.AgentSettings(path); err == nil && !sets {
		return specfile.AgentConfig{}, fs.ErrNotExist
	}
	return specfile.ReadAgent(path)
}

// override applies the flags to the agent's configuration and infers missing values.
func (in *Input) override(o Options) {
	c := &in.Config
	set := func(field *string, value string) {
		if value != "" {
			*field = value
		}
	}
	set(&c.Fleet, o.Fleet)
	set(&c.Node, o.Node)
	if o.Address != "" && o.Address != c.Address {
		c.Address, c.Bind, c.HTTP = o.Address, nil, ""
	}
	if c.Node == "" {
		if name, err := os.Hostname(); err == nil && fleet.ValidName(name) {
			c.Node = name
		}
	}
	if c.Address == "" {
		c.Address = onlyOwnAddress()
	}
	if in.ConfigErr != nil && o.ConsulAddress != "" {
		c.Consul.Address = o.ConsulAddress
	}
	*c = c.WithDefaults()
}

// onlyOwnAddress returns the host's address, or "" unless it has exactly one.
func onlyOwnAddress() string {
	if own := netport.HostAddrs(); len(own) == 1 {
		return own[0].String()
	}
	return ""
}

// connect creates the agent's client, whose permissions are checked, and returns the client for
// reading the records.
func (in *Input) connect(o Options) (reader *consul.Client, closeOwn func()) {
	access := in.Config.Consul.Options()
	if o.Access != nil {
		access = *o.Access
	}
	own, err := consul.New(access)
	if err != nil {
		in.ConsulErr = err
		return o.Reader, func() {}
	}
	in.Consul = own
	return cmp.Or(o.Reader, own), own.Close
}

func (in *Input) load(ctx context.Context, reader *consul.Client) {
	switch {
	case in.StateErr != nil:
	case in.Config.Fleet == "":
		in.StateErr = errors.New("the fleet is unknown; specify it with --fleet")
	case reader == nil:
		in.StateErr = in.ConsulErr
	default:
		state, err := records.LoadState(ctx, reader, in.Config.Fleet, in.now(), false)
		if err != nil {
			in.StateErr = err
			return
		}
		in.State = &state
	}
}

// plan sets in.Plan from the first available of spec, the spec in Consul and the goal on disk.
func (in *Input) plan(spec *fleet.Spec, file string) {
	source := file
	if spec == nil && in.State != nil && in.State.Spec != nil {
		spec, source = &in.State.Spec.Spec, "the spec in Consul"
	}
	if spec != nil {
		in.Plan = OfSpec(source, *spec, in.Config.Node, in.addresses())
		if in.State != nil {
			in.Plan.Hostname = hostnameIn(in.State.Goals[in.Config.Node])
			for n, i := range in.Plan.Instances {
				if rec, exists := in.State.Groups[i.Group]; exists && in.State.ChosenMemory(rec) == 0 {
					in.Plan.Instances[n].GetsLimit = false
				}
			}
		}
		return
	}
	goal, found, err := in.storedGoal()
	switch {
	case err != nil:
		in.PlanErr = err
	case found:
		in.Plan = OfGoal(goal)
	case in.StateErr != nil:
		in.PlanErr = fmt.Errorf("cannot read a spec from Consul (%w), and this node has no goal yet", in.StateErr)
	default:
		in.PlanErr = errors.New("Consul has no spec for this fleet yet")
	}
}

// addresses returns the nodes' reported addresses, overridden by in.Peers.
func (in *Input) addresses() map[string]string {
	out := map[string]string{}
	if in.State != nil {
		for node, r := range in.State.Reports {
			if r.Report.Address != "" {
				out[node] = r.Report.Address
			}
		}
	}
	maps.Copy(out, in.Peers)
	return out
}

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
