package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"net"
	"net/http"

	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/platform"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Outside holds the agent's external dependencies, which the simulation replaces. Zero fields
// default to the real host.
type Outside struct {
	Network    Network
	FindEngine engine.Finder
	// Consul is the transport for Consul requests.
	Consul http.RoundTripper
	// Supervisor overrides the supervisor named in Config.
	Supervisor Supervisor
	// Units lists the distribution's units. It has no default if Supervisor is set, and is ignored without systemd.
	Units distro.Units
	// Preflight checks the node before a new instance is installed.
	Preflight func(ctx context.Context, goal fleet.Goal) preflight.Document
	// Random is the entropy source for IDs and names.
	Random io.Reader
	// Jitter randomizes periodic work.
	Jitter    consul.Jitter
	MachineID string
	Size      Size
	// Clock distinguishes boots of the host.
	Clock state.Clock
	// NoSampling omits the queries that only the statistics need.
	NoSampling bool
	// NoTracking omits the polls that record the positions of copies, for a model that runs many agents on one host.
	NoTracking bool
}

// Size describes a node's capacity.
type Size struct {
	Cores int
	// Memory is in bytes, or 0 if unknown.
	Memory int64
}

// Network provides the agent's outgoing connections and listeners.
type Network interface {
	observe.Network
	Listen(ctx context.Context, network, addr string) (net.Listener, error)
}

// hostNetwork is the host's real network.
type hostNetwork struct{ observe.Machine }

// Listen calls net.ListenConfig.Listen.
func (hostNetwork) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, network, addr)
}

// withDefaults fills in zero fields, except Supervisor and Preflight, which need the agent.
func (o Outside) withDefaults(p platform.Platform) Outside {
	if o.Network == nil {
		o.Network = hostNetwork{}
	}
	if o.FindEngine == nil {
		o.FindEngine = engine.Find
	}
	if units := p.DistroUnits(); units == nil || o.Units == nil && o.Supervisor == nil {
		o.Units = units
	}
	if o.Random == nil {
		o.Random = rand.Reader
	}
	if o.Jitter == nil {
		o.Jitter = consul.RandomJitter
	}
	if o.Size == (Size{}) {
		o.Size.Cores, o.Size.Memory = p.Size()
	}
	o.MachineID = cmp.Or(o.MachineID, p.MachineID())
	return o
}
