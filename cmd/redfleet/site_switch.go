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
	twin "github.com/redfleet/redfleet/internal/ha/site"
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
	// Promote and Demote are the preview for the command that was run.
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
			return usagef("--timeout is %s; it must be a positive duration, such as 2m", f.timeout)
		case f.out.json() && !f.yes:
			return usagef("cannot prompt for confirmation with -o json; add --yes")
		}
		return nil
	}
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().DurationVar(&f.timeout, "timeout", most, "maximum time to wait; an operation that has started continues after the timeout")
	return cmd
}

func newSitePromote() *cobra.Command {
	var f siteSwitch
	var loss bool
	cmd := f.verb(&cobra.Command{
		Use:   "promote GROUP",
		Short: "Promote this site to active, and fence the other site",
		Long: `Shows what data would be lost and prompts for confirmation. The coordinator then increments the site epoch, promotes
the most up-to-date server to master and starts the sentinels.

If the other site's master is reachable and replicating to this site, this is a switchover: writes stop there first, and
no data is lost. Otherwise it is a failover and requires --accept-loss. The other site rejects writes once it sees the
new epoch; run redfleet site demote there to make it the standby. If a promotion is stuck, run promote again.

Exit codes: 0 promoted · 1 refused · 2 not confirmed · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet site promote sessions
  redfleet site promote sessions --accept-loss    # the other site is unreachable`,
	}, 2*time.Minute, func(cmd *cobra.Command, s sites) error {
		p, err := s.promotion()
		if err != nil {
			return fmt.Errorf("cannot promote group %s: %w", s.group, err)
		}
		if loss {
			p = p.Lossy()
		}
		fmt.Fprintln(cmd.ErrOrStderr(), p.Says)
		d := siteSwitched{Promote: &p}
		if !p.Planned && !loss {
			return f.end(cmd, s, d, &exitError{exitPending, errors.New("nothing was changed; use --accept-loss to promote anyway")})
		}
		return f.carryOut(cmd, s, d, fleet.SiteRequest{From: s.is, To: p.To, Loss: loss, Least: p.Holds},
			fmt.Sprintf("Make this the active site of group %s, with epoch %d?", s.group, p.To.Epoch))
	})
	cmd.Flags().BoolVar(&loss, "accept-loss", false, "promote even if unreplicated writes are lost")
	return cmd
}

func newSiteDemote() *cobra.Command {
	var f siteSwitch
	var discard string
	cmd := f.verb(&cobra.Command{
		Use:   "demote GROUP",
		Short: "Turn this fenced site into the standby",
		Long: `Shows what data exists only at this site and prompts for confirmation. The servers then replicate from the other site.
They use a partial sync if that site has all their data and enough replication backlog, and a full sync otherwise.

Data that the other site lacks is discarded only with --discard GROUP. Each server first saves it as kept-N.rdb in its
data directory.

Exit codes: 0 a server is replicating · 1 refused · 2 not confirmed · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet site demote sessions
  redfleet site demote sessions --discard sessions`,
	}, 30*time.Minute, func(cmd *cobra.Command, s sites) error {
		if discard != "" && discard != s.group {
			return usagef("--discard %q does not match the group %q; nothing was changed", discard, s.group)
		}
		p, err := twin.Demote(s.is, s.own, s.others)
		if err != nil {
			return fmt.Errorf("cannot demote group %s: %w", s.group, err)
		}
		fmt.Fprintln(cmd.ErrOrStderr(), p.Says)
		d := siteSwitched{Demote: &p}
		if p.Discards && discard == "" {
			return f.end(cmd, s, d, &exitError{exitPending, fmt.Errorf("nothing was changed; use --discard %s to discard that data", s.group)})
		}
		return f.carryOut(cmd, s, d, fleet.SiteRequest{From: s.is, To: p.To}, fmt.Sprintf("Make group %s replicate from the other site?", s.group))
	})
	cmd.Flags().StringVar(&discard, "discard", "", "repeat the `GROUP` name to confirm discarding data that exists only at this site")
	return cmd
}

// carryOut confirms, submits and follows the operation. It withdraws a request that has not started
// in time, so that the sites do not switch unexpectedly later.
func (f *siteSwitch) carryOut(cmd *cobra.Command, s sites, d siteSwitched, how fleet.SiteRequest, question string) error {
	ctx := cmd.Context()
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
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
		return f.end(cmd, s, d, &exitError{exitUnreachable, errors.New("no coordinator started the operation, so it was withdrawn; nothing was changed")})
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
		fmt.Fprintf(cmd.OutOrStdout(), "Redirect clients to this site. Once the other site is online, run there: redfleet site demote %s\n", s.group)
	}
	return err
}
