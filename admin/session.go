package admin

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// Session is one run of a command. Commands that work on the local host use it to read the fleet.
type Session struct {
	Client
	UI UI
	// Command is named as it is typed after "redfleet".
	Command string

	// Fleet is the fleet's name, and Consul the client whose first write adds the command to the audit log. Connect sets
	// both, but keeps a name that is already set.
	Fleet  string
	Consul *consul.Client
	// Group is the command's target. If AnyGroup is set instead, the command can be limited to the token's groups. A
	// DryRun needs only permission to read. Set them before the first read.
	Group            string
	AnyGroup, DryRun bool

	access     access
	authorized bool
	audit      auditEntry
	steps      *stepUI
}

// Begin starts a run of the command, which is named as it is typed after "redfleet".
func (c *Client) Begin(command string, ui UI) *Session {
	s := &Session{Client: *c, UI: ui, Command: command}
	s.access, s.audit.entry = direct{s}, c.Caller.auditEntry(command)
	return s
}

// End ends the command's last step, and converts its error to an *Error.
func (s *Session) End(err *error) {
	if s.steps != nil {
		s.steps.end()
	}
	if *err != nil {
		*err = Explain(*err, s.Command, s.Fleet)
	}
}

// Connect sets Fleet and Consul.
func (s *Session) Connect() (err error) {
	if s.Fleet == "" {
		if s.Fleet, err = s.Target.FleetName(); err != nil {
			return err
		}
	}
	_, err = s.OpenConsul()
	return err
}

// OpenConsul returns the session's client, whose first write adds the command to the audit log.
func (s *Session) OpenConsul() (*consul.Client, error) {
	if s.Consul == nil {
		shared, err := s.Target.Consul()
		if err != nil {
			return nil, err
		}
		s.Consul = shared.WithOnWrite(s.auditWrite)
	}
	return s.Consul, nil
}

// Progressf reports a step or a warning.
func (s *Session) Progressf(format string, args ...any) { s.UI.Progress(fmt.Sprintf(format, args...)) }

// Confirm returns ErrNotConfirmed unless yes is set or the operator agrees.
func (s *Session) Confirm(ctx context.Context, yes bool, question string) error {
	if yes || s.UI.Confirm(ctx, Question{Text: question}) {
		return nil
	}
	return WithCode(ExitPending, ErrNotConfirmed)
}

// WithRetry retries read while Consul has no leader.
func (s *Session) WithRetry(ctx context.Context, read func(context.Context) error) error {
	return consul.WithRetry(ctx, func(err error) { s.Progressf("%v; retrying for up to %s", err, consul.RetryWindow) }, read)
}
