package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ownSettings rejects changes that the coordinator would deny a group admin.
func ownSettings(next fleet.GroupSpec, now fleet.World) error {
	if now.Spec == nil || len(now.Spec.Spec.Groups) == 0 || now.Groups[next.Name].Phase != fleet.PhaseServing {
		return fmt.Errorf("nothing was changed: group %s is not serving yet, so changing its spec needs the role admin in the whole fleet", next.Name)
	}
	if why := specdiff.BeyondGroup(now.Spec.Spec.Groups[0], next); len(why) > 0 {
		return fmt.Errorf("nothing was changed: %s; create such a token with: %s", strings.Join(why, "; "), howToGet(rbac.Admin, ""))
	}
	return nil
}

// ownBeforeEngine checks a group admin's API call first, so that directives outside that role never
// reach the coordinator's engine for validation.
func (a *application) ownBeforeEngine(cmd *cobra.Command, source string, text []byte) error {
	s := calledBy(cmd.Context())
	if s == nil || s.Holder.Fleet == rbac.Admin {
		return nil
	}
	spec, _, err := specfile.ParseSpec(source, text)
	if err != nil {
		return nil //nolint:nilerr // the spec check reports it without running an engine
	}
	if len(spec.Groups) != 1 || s.Holder.In(spec.Groups[0].Name) != rbac.Admin {
		v, _ := verbOf(cmd)
		return lacks(s.Holder, s.Fleet, v, "", nil)
	}
	a.conn.group = spec.Groups[0].Name
	if err := a.open(cmd, spec.Fleet.Name); err != nil {
		return err
	}
	return ownSettings(specdiff.InUse(spec, a.now, specfile.NamingSentinels(text)).Groups[0], a.now)
}

// writeOrAsk writes a spec and its requests. For a group admin, it submits them to the coordinator,
// which assigns the request ID.
func (a *application) writeOrAsk(ctx context.Context, rec fleet.SpecRecord, asked []fleet.Request) (err error) {
	write := func() error { return a.writeWhileForming(ctx, rec, asked) }
	switch {
	case !a.conn.filed:
		return write()
	case len(asked) != 1:
		return errors.New("nothing was changed: this changes more than the group's settings, and needs the role admin in the whole fleet")
	}
	r, settings := asked[0], fleet.AskedSettings{Was: a.now.Spec.Spec.Groups[0], Next: rec.Spec.Groups[0]}
	asked[0], err = a.conn.submit(ctx, a.name, r, fleet.Ask{Request: &r, Settings: &settings}, write)
	return err
}
