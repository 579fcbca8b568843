// Package admin holds what the commands that inspect and change a fleet share: the [Session] of one run, the access
// that its token allows, the audit log, the wait for operations, and errors.
//
// The commands are in the packages inspect, connect, spec, ops, data and security. Each is a function that takes a
// [Client] and a request, and returns the command's JSON document. The command line and the HTTP API are thin callers.
//
// Start a request from param.Defaults. A command can return a result together with an error, for example the checks of
// a failed verification. Errors are of type [*Error]. Commands print nothing and read no terminal or environment
// variable.
package admin

import (
	"context"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Client runs commands on a fleet. It is safe for concurrent use if its Target is.
type Client struct {
	Target Target
	Caller Caller
	// Files reads the specs, plans and password files that requests name. If nil, they are read from this host.
	Files secret.Files
	// FindEngine finds the engines that validate directives. If nil, those of this host are used, or else a node's.
	FindEngine engine.Finder
	// EnginePaths locates the engines and modules of this host.
	EnginePaths engine.Paths
	// Dialer, if set, connects to the agents and instances, for example through SSH.
	Dialer redis.Dialer
	// StartsProxies is set if the caller starts proxies for the groups that it applies, so that none has to be running yet.
	StartsProxies bool
	// KeepsAdopted is set if a spec may omit adopted or restored groups, which are then neither checked nor changed.
	KeepsAdopted bool
}

// Target provides access to a fleet. A command calls only the methods that it needs, after validating its request.
type Target interface {
	FleetName() (string, error)
	// CheckSpecFleet decides whether the spec from source may address the fleet name. The warning applies if that
	// fleet does not exist yet.
	CheckSpecFleet(name, source string) (warning string, err error)
	Consul() (*consul.Client, error)
	FleetKey(ctx context.Context) (secret.Key, error)
}

// Fleet is a Target that is already connected. KeyFile is read only by commands that need the fleet key.
type Fleet struct {
	Name    string
	Client  *consul.Client
	KeyFile string
}

// FleetName returns f.Name.
func (f Fleet) FleetName() (string, error) { return f.Name, nil }

// Consul returns f.Client.
func (f Fleet) Consul() (*consul.Client, error) { return f.Client, nil }

// FleetKey loads f.KeyFile.
func (f Fleet) FleetKey(ctx context.Context) (secret.Key, error) {
	return keystore.Fleet(ctx, f.KeyFile)
}

// CheckSpecFleet rejects the spec of any other fleet.
func (f Fleet) CheckSpecFleet(name, source string) (string, error) {
	if name != f.Name {
		return "", Usagef("this coordinator belongs to fleet %q, but %s is the spec of fleet %q", f.Name, source, name)
	}
	return "", nil
}

// Caller identifies who runs a command, for operations, events and the audit log.
type Caller struct {
	// Name is the user. SudoUser, if set, acts as that user.
	Name, SudoUser string
	// From is the caller's host, Via the interface, and Args the arguments and flags as they were given.
	From, Via string
	Args      []string
	// Remote is set if a coordinator runs the command for an API caller.
	Remote *Remote
}

// Remote describes an API call. The coordinator attests to its audit entry.
type Remote struct {
	Holder rbac.Holder
	// Coordinator is the coordinator's name. Consul is its own client, which is used only for the audit log and to
	// read the CA certificate.
	Coordinator string
	Consul      *consul.Client
	// Snapshot returns the coordinator's copy of the records. It is nil unless the caller may view the whole fleet.
	Snapshot func(context.Context) (*snapshot.Snapshot, error)
}
