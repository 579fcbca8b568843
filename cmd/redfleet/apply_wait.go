package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// await implements --wait: it blocks until the requests are done and all groups are verified. Any
// failure to verify maps to exitCheckFailed, because other codes would suggest to a script that the
// spec was not applied.
func (a *application) await(ctx context.Context, spec fleet.Spec, asked ...fleet.Request) error {
	if !a.patience.wait {
		return nil
	}
	var groups []string
	for _, g := range spec.Groups {
		groups = append(groups, g.Name)
	}
	a.conn.fleet = spec.Fleet.Name
	if err := a.verified(ctx, asked, groups); err != nil {
		return &exitError{exitCheckFailed, fmt.Errorf("the spec was applied but not verified: %w", err)}
	}
	_, err := fmt.Fprintf(a.out, "fleet %s is verified: %s\n", spec.Fleet.Name, strings.Join(groups, ", "))
	return err
}

// verified waits for the requests and the groups under a single --timeout.
func (a *application) verified(ctx context.Context, asked []fleet.Request, groups []string) error {
	bounded, cancel := context.WithTimeout(ctx, a.patience.timeout)
	defer cancel()
	for _, r := range asked {
		if _, err := awaitRequest(bounded, a.client, a.conn.fleet, r, a.patience.timeout, a.ask); err != nil {
			return err
		}
	}
	now, err := a.conn.load(ctx) // load even after the timeout, to report what is missing
	if err != nil {
		return err
	}
	v, err := verified(bounded, a.conn, now, false, a.ask, groups...)
	switch {
	case err != nil || v.OK:
		return err
	case ctx.Err() != nil:
		return errors.New("stopped waiting; the change continues in the background; redfleet verify shows the failing checks")
	}
	return fmt.Errorf("checks still fail after %s; see: redfleet verify", a.patience.timeout)
}
