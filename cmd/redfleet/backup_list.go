package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/view"
)

func newBackupList() *cobra.Command {
	var a archive
	var out output
	cmd := &cobra.Command{
		Use:   "list GROUP",
		Short: "List a group's backups, and the seconds that it can be restored to",
		Long: `Reads the manifest of each backup, and sees whether its pieces are there. What is in them shows only in a restore,
or in redfleet backup verify. With --from it needs only the store and the fleet key.`,
		Example: `  redfleet backup list main
  redfleet backup list main --from /mnt/backups --fleet shop --key fleet.key -o json`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			b, err := a.open(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer b.store.Close()
			l, err := b.List(cmd.Context())
			switch {
			case err != nil:
				return err
			case out.json():
				return writeJSON(cmd.OutOrStdout(), l)
			}
			return view.Backups(cmd.OutOrStdout(), b.fleet+"/"+args[0], b.store.String(), l, time.Now(), style(cmd.OutOrStdout()))
		},
	}
	a.flags(cmd)
	out.flag(cmd)
	return cmd
}

// expiry implements `redfleet backup expire`.
type expiry struct {
	archive
	out  output
	rule fleet.BackupSpec
	yes  bool
}

func newBackupExpire() *cobra.Command {
	var e expiry
	cmd := &cobra.Command{
		Use:   "expire GROUP",
		Short: "Remove the backups that are no longer to be kept",
		Long: `A backup stays while it is one of the newest --keep good ones, or younger than --keep-for; without both flags the spec
says that. The last good backup and the last proven one always stay, and so does the log from the oldest one on.
What runs that died more than a day ago have left goes too.

Exit codes: 0 done, or nothing is to go · 1 failed · 2 shown, and not agreed to.`,
		Example: `  redfleet backup expire main
  redfleet backup expire main --from /mnt/backups --keep 3 --keep-for 14d --yes`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error { return e.run(cmd, args[0]) },
	}
	e.flags(cmd)
	e.out.flag(cmd)
	cmd.Flags().IntVar(&e.rule.Keep, "keep", 0, "keep the newest `N` good backups")
	cmd.Flags().Var(textValue{&e.rule.KeepFor}, "keep-for", "keep each backup for this `TIME`, as 36h or 14d")
	cmd.Flags().BoolVar(&e.yes, "yes", false, "do not ask")
	return cmd
}

func (e *expiry) run(cmd *cobra.Command, group string) error {
	ctx := cmd.Context()
	switch {
	case e.out.json() && !e.yes:
		return usagef("it asks before it removes anything, which -o json leaves no room for; give --yes too")
	case cmd.Flags().Changed("keep") && e.rule.Keep < 1:
		return usagef("--keep is %d, and the last good backup always stays; give 1 or more", e.rule.Keep)
	case cmd.Flags().Changed("keep-for") && e.rule.KeepFor == 0:
		e.rule.Keep = max(e.rule.Keep, 1)
	}
	b, err := e.open(ctx, group)
	if err != nil {
		return err
	}
	defer b.store.Close()
	keep, err := e.keep(ctx, group)
	if err != nil {
		return err
	}
	x, err := b.Expiring(ctx, keep, time.Now())
	if err != nil {
		return err
	}
	if !x.Empty() && !e.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), fmt.Sprintf("This removes for good from %s: %s. Do this?", b.store, expired(x))) {
		return &exitError{exitPending, errors.New("nothing was removed; --yes agrees without being asked")}
	}
	switch err = b.Remove(ctx, x); {
	case err != nil:
		return err
	case e.out.json():
		return writeJSON(cmd.OutOrStdout(), x)
	case x.Empty():
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "nothing is to go; kept: %s\n", count(x.Kept, "backup"))
	default:
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "removed %s\n", expired(x))
	}
	return err
}

// keep returns the retention rule from the flags, or else the spec.
func (e *expiry) keep(ctx context.Context, group string) (k backup.Keep, err error) {
	if e.rule == (fleet.BackupSpec{}) {
		if e.rule, err = e.spec(ctx, group); err != nil {
			return k, fmt.Errorf("%w; with --keep or --keep-for no spec is needed", err)
		}
	}
	k.Count, k.For = e.rule.Retention()
	return k, nil
}

func expired(x backup.Expired) string {
	var what []string
	if len(x.Backups) > 0 {
		what = append(what, fmt.Sprintf("%s (%s)", count(len(x.Backups), "backup"), strings.Join(brief(x.Backups), ", ")))
	}
	if len(x.Unfinished) > 0 {
		what = append(what, "the remains of "+count(len(x.Unfinished), "run"))
	}
	if x.LogParts > 0 {
		what = append(what, count(x.LogParts, "part")+" of the log")
	}
	return fmt.Sprintf("%s, %s in all; kept: %s", strings.Join(what, ", "), view.Bytes(x.Size), count(x.Kept, "backup"))
}
