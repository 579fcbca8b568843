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
		return &exitError{exitCheckFailed, fmt.Errorf("the spec is applied, and not verified: %w", err)}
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
		return errors.New("it is not waited for any longer, and goes on; redfleet verify says which checks fail")
	}
	return fmt.Errorf("checks fail after %s; redfleet verify says which", a.patience.timeout)
}
