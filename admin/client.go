// Package admin implements the commands that inspect and change a fleet. Each is a method of [Client] that takes a
// request and returns the command's JSON document. The command line and the HTTP API are thin callers.
//
// Start a request from [param.Defaults]. A method can return a result together with an error, for example the checks
// of a failed verification. Errors are of type [*Error]. The package prints nothing and reads no terminal or
// environment variable.
package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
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
	// KeepsAdopted is set if a spec may omit adopted groups, which are then neither checked nor changed.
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

// UI receives what a command reports before it returns, and answers its questions.
type UI interface {
	// Progress reports a step or a warning.
	Progress(text string)
	// Show presents a plan or an intermediate result. An error stops the command.
	Show(p Preview) error
	// Confirm reports whether the operator agrees. It is not called if the request sets Yes.
	Confirm(ctx context.Context, q Question) bool
}

// Question is a confirmation prompt.
type Question struct {
	Text string
	// Name, if set, must be typed to confirm, because data is at stake.
	Name string
}

// Preview is a value for [UI.Show]: [Submitted], [Update], or a type that belongs to the command.
type Preview any

// Submitted announces an operation that the coordinator will carry out.
type Submitted struct {
	Fleet     string
	Operation fleet.Operation
}

// String describes the operation and how to follow it.
func (s Submitted) String() string {
	return fmt.Sprintf("operation %s submitted; follow it with: redfleet operations --fleet %s --watch", s.Operation.ID, s.Fleet)
}

// Update is the current result of a command that watches for changes.
type Update struct{ Result any }

// Unattended is a UI that discards all reports and declines all questions.
type Unattended struct{}

// Progress does nothing.
func (Unattended) Progress(string) {}

// Show does nothing.
func (Unattended) Show(Preview) error { return nil }

// Confirm returns false.
func (Unattended) Confirm(context.Context, Question) bool { return false }

// Confirmation is part of every request that asks before it changes anything.
type Confirmation struct {
	Yes bool `flag:"yes" help:"skip the confirmation prompt"`
}

// Prompts reports whether the request is expected to need an answer.
func (c Confirmation) Prompts() bool { return !c.Yes }

// Waiting is part of every request that can return before its work is done.
type Waiting struct {
	Wait    bool          `flag:"wait" help:"wait for completion and show progress"`
	Timeout time.Duration `flag:"timeout" default:"15m" help:"maximum time to wait with --wait"`
}

func (w Waiting) validate() error {
	if w.Timeout <= 0 {
		return Usagef("--timeout is %s; it must be a positive duration, such as 2m", w.Timeout)
	}
	return nil
}

// Session is one run of a command. Commands that work on the local host use it to read the fleet.
type Session struct {
	target  Target
	caller  Caller
	files   secret.Files
	finder  engine.Finder
	dialer  redis.Dialer
	ui      UI
	command string

	// name and client are set by connect.
	name   string
	client *consul.Client
	access access
	// group is the command's target. If anyGroup is set instead, the command can be limited to the token's groups.
	group            string
	anyGroup, dryRun bool
	authorized       bool
	audit            auditEntry

	startsProxies bool
	keepsAdopted  bool
	enginePaths   engine.Paths
}

// Begin starts a run of the command, which is named as it is typed after "redfleet".
func (c *Client) Begin(command string, ui UI) *Session {
	s := &Session{target: c.Target, caller: c.Caller, files: c.Files, finder: c.FindEngine, dialer: c.Dialer, ui: ui, command: command}
	s.startsProxies, s.keepsAdopted, s.enginePaths = c.StartsProxies, c.KeepsAdopted, c.EnginePaths
	s.access, s.audit.entry = direct{s}, c.Caller.auditEntry(command)
	return s
}

// end converts the command's error to an *Error.
func (s *Session) end(err *error) {
	if *err != nil {
		*err = Explain(*err, s.command, s.name)
	}
}

func (s *Session) connect() (err error) {
	if s.name == "" {
		if s.name, err = s.target.FleetName(); err != nil {
			return err
		}
	}
	_, err = s.Consul()
	return err
}

// Consul returns the session's client, whose first write adds the command to the audit log.
func (s *Session) Consul() (*consul.Client, error) {
	if s.client == nil {
		shared, err := s.target.Consul()
		if err != nil {
			return nil, err
		}
		s.client = shared.WithOnWrite(s.auditWrite)
	}
	return s.client, nil
}

func (s *Session) progressf(format string, args ...any) { s.ui.Progress(fmt.Sprintf(format, args...)) }

// confirm returns ErrNotConfirmed unless yes is set or the operator agrees.
func (s *Session) confirm(ctx context.Context, yes bool, question string) error {
	if yes || s.ui.Confirm(ctx, Question{Text: question}) {
		return nil
	}
	return WithCode(ExitPending, ErrNotConfirmed)
}

// withRetry retries read while Consul has no leader.
func (s *Session) withRetry(ctx context.Context, read func(context.Context) error) error {
	return consul.WithRetry(ctx, func(err error) { s.progressf("%v; retrying for up to %s", err, consul.RetryWindow) }, read)
}
