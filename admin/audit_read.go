package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// auditReadTimeout is the longest that a command waits for the entry of a read.
const auditReadTimeout = time.Second

// AuditRead records that the command gives its caller access to a secret or to data, of a group or else of the fleet.
// Failing to record it is only a warning.
func (s *Session) AuditRead(ctx context.Context, group string) { s.StartReadAudit(ctx, group, "")() }

// StartReadAudit is AuditRead in the background, for a command that runs long and may not have connected to Consul. The
// command must not use its target until it has called wait. version is as in audit.NewRead.
func (s *Session) StartReadAudit(ctx context.Context, group, version string) (wait func()) {
	a := s.Caller.auditEntry(s.Command)
	a.Groups = []string{}
	if group != "" {
		a.Groups = []string{group}
		if !slices.Contains(s.Caller.Args, group) { // the fleet's only group may be omitted
			a.Args = append([]string{group}, a.Args...)
		}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done, connected := make(chan error, 1), s.Fleet != ""
	go func() { done <- s.logRead(ctx, a, version, connected) }()
	return func() {
		defer cancel()
		var err error
		select {
		case err = <-done:
		case <-time.After(auditReadTimeout):
			err = fmt.Errorf("Consul did not respond within %s", auditReadTimeout)
		}
		if err != nil {
			s.Progressf("warning: this command may be missing from redfleet audit: %v", err)
		}
	}
}

// logRead writes the entry. If the command has not connected, there may be no fleet, and so no audit log.
func (s *Session) logRead(ctx context.Context, a fleet.Audit, version string, connected bool) error {
	name, err := s.Target.FleetName()
	if err != nil {
		return nil //nolint:nilerr // a backup can be read without a fleet
	}
	keys := fleet.KeysOf(name)
	if remote := s.Caller.Remote; remote != nil {
		return audit.LogRead(ctx, remote.Consul, keys, audit.NewRead(a, version, time.Now()))
	}
	client, err := s.Target.Consul() // unlike the session's client, it records no change
	if err != nil {
		return err
	}
	if !connected {
		if _, exists, err := client.Get(ctx, keys.Control()); !exists && !errors.Is(err, consul.ErrDenied) {
			return err
		}
	}
	return audit.LogRead(ctx, client, keys, audit.NewRead(withOwnToken(ctx, client, a), version, time.Now()))
}
