package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	twin "github.com/redfleet/redfleet/internal/site"
)

// siteSwitch holds the flags of promote and demote.
type siteSwitch struct {
	siteFlags
	yes     bool
	timeout time.Duration
}

// siteSwitched is the JSON output of promote and demote.
type siteSwitched struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Promote or Demote is the plan that was shown.
	Promote *twin.Promotion `json:"promote,omitempty"`
	Demote  *twin.Demotion  `json:"demote,omitempty"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	Done      bool   `json:"done"`
	Epoch     int    `json:"epoch"`
	Outcome   string `json:"outcome"`
}

func (f *siteSwitch) verb(cmd *cobra.Command, most time.Duration, run func(*cobra.Command, sites) error) *cobra.Command {
	cmd = f.command(cmd, run)
	cmd.RunE = audited(cmd.RunE)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		switch {
		case f.timeout <= 0:
			return usagef("--timeout is %s; give it a time above 0, as in 2m", f.timeout)
		case f.out.json() && !f.yes:
			return usagef("it asks before it changes anything, which -o json leaves no room for; give --yes too")
		}
		return nil
	}
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	cmd.Flags().DurationVar(&f.timeout, "timeout", most, "how long it waits; the coordinator goes on after that")
	return cmd
}

func newSitePromote() *cobra.Command {
	var f siteSwitch
	var loss bool
	cmd := f.verb(&cobra.Command{
		Use:   "promote GROUP",
		Short: "Make this site the active one, and fence the other",
		Long: `Says what would be lost, asks, and has the coordinator raise the site epoch, make the furthest server the master and
start the sentinels.

Where the other site's master answers and its stream comes here, that one is stopped first and nothing is lost. Else it
takes --accept-loss. The other site takes no more writes from when it hears of the epoch; redfleet site demote, run
there, has it follow this one. A promotion that is stuck is taken over by the next.

Exit codes: 0 promoted · 1 refused · 2 not agreed to · 6 not done within --timeout, or Consul cannot be reached.`,
		Example: `  redfleet site promote sessions
  redfleet site promote sessions --accept-loss    # the other site is gone`,
	}, 2*time.Minute, func(cmd *cobra.Command, s sites) error {
		p, err := s.promotion()
		if err != nil {
			return fmt.Errorf("group %s is not promoted: %w", s.group, err)
		}
		if loss {
			p = p.Lossy()
		}
		fmt.Fprintln(cmd.ErrOrStderr(), p.Says)
		d := siteSwitched{Promote: &p}
		if !p.Planned && !loss {
			return f.end(cmd, s, d, &exitError{exitPending, errors.New("nothing was changed; --accept-loss promotes it all the same")})
		}
		return f.carryOut(cmd, s, d, fleet.SiteRequest{From: s.is, To: p.To, Loss: loss, Least: p.Holds},
			fmt.Sprintf("Make group %s the active site here, under epoch %d?", s.group, p.To.Epoch))
	})
	cmd.Flags().BoolVar(&loss, "accept-loss", false, "go on without the writes that have not crossed")
	return cmd
}

func newSiteDemote() *cobra.Command {
	var f siteSwitch
	var discard string
	cmd := f.verb(&cobra.Command{
		Use:   "demote GROUP",
		Short: "Have this site, which is fenced, follow the other",
		Long: `Says what only this site holds, asks, and has its servers follow the other site: by a partial sync where that one has
all that they hold and its backlog reaches, else by a full one.

Data that the other site has not is given up only by name, with --discard GROUP. Each server keeps it as kept-N.rdb in
its folder first.

Exit codes: 0 a server follows · 1 refused · 2 not agreed to · 6 not done within --timeout, or Consul cannot be reached.`,
		Example: `  redfleet site demote sessions
  redfleet site demote sessions --discard sessions`,
	}, 30*time.Minute, func(cmd *cobra.Command, s sites) error {
		if discard != "" && discard != s.group {
			return usagef("--discard names %q, and the group is %q; nothing was changed", discard, s.group)
		}
		p, err := twin.Demote(s.is, s.own, s.others)
		if err != nil {
			return fmt.Errorf("group %s is not demoted: %w", s.group, err)
		}
		fmt.Fprintln(cmd.ErrOrStderr(), p.Says)
		d := siteSwitched{Demote: &p}
		if p.Discards && discard == "" {
			return f.end(cmd, s, d, &exitError{exitPending, fmt.Errorf("nothing was changed; --discard %s gives that up", s.group)})
		}
		return f.carryOut(cmd, s, d, fleet.SiteRequest{From: s.is, To: p.To}, fmt.Sprintf("Have group %s follow the other site?", s.group))
	})
	cmd.Flags().StringVar(&discard, "discard", "", "the `GROUP` once more: what only this site holds of it may be replaced")
	return cmd
}

// carryOut confirms, submits and follows the operation. It withdraws a request that has not started
// in time, so that the sites do not switch unexpectedly later.
func (f *siteSwitch) carryOut(cmd *cobra.Command, s sites, d siteSwitched, how fleet.SiteRequest, question string) error {
	ctx := cmd.Context()
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was changed; --yes agrees without being asked")}
	}
	defer lostOutput()()
	client, err := f.conn.client()
	if err != nil {
		return err
	}
	defer client.Close()
	r := operation.New(ulid.Make().String(), who(ctx), time.Now(), fleet.RequestSite, []string{s.group})
	r.Site = how
	if r, err = f.conn.request(ctx, s.name, r); err != nil {
		return err
	}
	r, err = followRequest(ctx, client, s.name, r, f.timeout, func(r fleet.Request, words string) {
		if r.Phase != fleet.RequestDone {
			fmt.Fprintln(cmd.ErrOrStderr(), words)
		}
	}, func(fleet.Request) bool { return false })
	if r.Phase == fleet.RequestMade && withdraw(context.WithoutCancel(ctx), rehearsal.Options{Client: client, Fleet: s.name}, r) == nil {
		return f.end(cmd, s, d, &exitError{exitUnreachable, errors.New("no coordinator has begun with it, and it was taken back; nothing was changed")})
	}
	d.Operation, d.Outcome, d.Epoch = r.ID, r.Outcome, how.To.Epoch
	return f.end(cmd, s, d, err)
}

func (f *siteSwitch) end(cmd *cobra.Command, s sites, d siteSwitched, err error) error {
	d.Fleet, d.Group, d.Done, d.Epoch = s.name, s.group, err == nil, max(d.Epoch, s.is.Epoch)
	if err != nil {
		d.Outcome = err.Error()
	}
	if f.out.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), d), err)
	}
	if err == nil {
		fmt.Fprintln(cmd.OutOrStdout(), d.Outcome)
	}
	if err == nil && d.Promote != nil {
		fmt.Fprintf(cmd.OutOrStdout(), "Lead the clients here. At the other site, when it is there: redfleet site demote %s\n", s.group)
	}
	return err
}
