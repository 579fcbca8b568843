package preflight

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// Input is what the checks inspect. If an optional field is zero, the checks that need it report
// that it is unavailable.
type Input struct {
	// Config is the agent's configuration with defaults. If ConfigFile is unusable, ConfigErr is
	// the reason and Config is a substitute.
	Config     specfile.AgentConfig
	ConfigFile string
	ConfigErr  error
	// Root is an optional prefix for /proc, /sys, /etc and the data directory.
	Root string
	Plan Plan
	// PlanErr is why Plan is empty.
	PlanErr error
	// Peers holds node addresses supplied by the operator.
	Peers map[string]string

	// Consul uses the agent's token. It is nil if creating the client failed with ConsulErr.
	Consul    Consul
	ConsulErr error
	// State holds the fleet's records. It is nil if WorldErr is set.
	State    *fleet.State
	StateErr error

	// Systemd returns the running systemd's version, such as "252.30-1~deb12u2".
	Systemd func(ctx context.Context) (string, error)
	// Resolver turns names into addresses; nil means the system's.
	Resolver Resolver
	// Exec runs a fix command and returns its combined output; nil means os/exec.
	Exec func(ctx context.Context, argv []string) ([]byte, error)
	// Now returns the current time; nil means time.Now.
	Now func() time.Time
	// Listen is how long this node's free ports answer with its name, so that a preflight on
	// another node can rule out a rejecting firewall.
	Listen time.Duration

	// Unattended is set when the agent runs the checks. Its token cannot see which peers are alive,
	// and an offline peer must not keep this node out of its group.
	Unattended bool

	listeners *listeners
	distro    distroFact
	// timeout lets tests extend dialTimeout.
	timeout time.Duration
}

// Consul is the read-only subset of the client that the checks use (hazard K6).
type Consul interface {
	Leader(ctx context.Context) (string, error)
	Self(ctx context.Context) (consul.Self, error)
	Missing(ctx context.Context, rights []consul.Permission) ([]consul.Permission, error)
}

// Resolver is the subset of net.Resolver that the checks use.
type Resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
}

var _ Resolver = (*net.Resolver)(nil)

func (in *Input) path(name string) string { return filepath.Join("/", in.Root, name) }

// read returns the trimmed content of a file under Root.
func (in *Input) read(name string) (string, error) {
	b, err := os.ReadFile(in.path(name))
	return strings.TrimSpace(string(b)), err
}

// glob matches an absolute pattern under Root and returns names for read.
func (in *Input) glob(pattern string) []string {
	found, _ := filepath.Glob(in.path(pattern)) // the patterns are valid
	prefix := strings.TrimSuffix(in.path("/"), "/")
	for i := range found {
		found[i] = strings.TrimPrefix(found[i], prefix)
	}
	return found
}

func (in *Input) now() time.Time {
	if in.Now == nil {
		return time.Now()
	}
	return in.Now()
}

// unplanned returns the finding for a check skipped for lack of a plan.
func (in *Input) unplanned() Finding {
	if in.Plan.Source != "" {
		return none("%s assigns nothing to %s", in.Plan.Source, in.Config.Node)
	}
	return none("needs the spec")
}

// unread returns the finding for a check skipped for lack of records.
func (in *Input) unread() Finding { return none("needs the fleet's records (see consul)") }

// storedNode returns the agent's stored identity, or the zero value.
func (in *Input) storedNode() (state.Node, error) {
	s, err := state.OpenExisting(in.path(in.Config.StateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return state.Node{}, nil
	}
	if err != nil {
		return state.Node{}, err
	}
	return s.Node()
}

// storedGoal returns the agent's stored goal.
func (in *Input) storedGoal() (fleet.Goal, bool, error) {
	s, err := state.OpenExisting(in.path(in.Config.StateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return fleet.Goal{}, false, nil
	}
	if err != nil {
		return fleet.Goal{}, false, err
	}
	return s.Goal()
}

// number returns the value of an integer directive, or 0 if unset.
func number(d fleet.Directives, name string) int {
	n, err := strconv.Atoi(d.Value(name))
	if err != nil {
		return 0
	}
	return n
}

// bytesOf returns the value of a size directive in bytes, or 0 if unset.
func bytesOf(d fleet.Directives, name string) int64 {
	n, _ := redisconf.Size(d.Value(name))
	return n
}
