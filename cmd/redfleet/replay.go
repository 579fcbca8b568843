package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// failoversDocument is the JSON of `replay --list`; docs/reference/json.md describes it.
type failoversDocument struct {
	Fleet     string            `json:"fleet"`
	Group     string            `json:"group"`
	Failovers []replay.Failover `json:"failovers"`
}

func newReplay() *cobra.Command {
	var conn connection
	out := drawn{"table"}
	var event, at string
	var list bool
	cmd := &cobra.Command{
		Use:   "replay GROUP",
		Short: "Show the timeline of a failover and its impact on clients",
		Long: `Shows the timeline of the group's latest failover, or an earlier one from the event history: when the old master was
last seen, who requested the failover, each sentinel's report and vote, the promotion and the replicas. It reports the
write outage, possible data loss, the impact on proxy clients, and any missing information.

This command is read-only and works with a group-scoped token.`,
		Example: `  redfleet replay sessions
  redfleet replay sessions --list
  redfleet replay sessions --at 03:12 -o svg > failover.svg`,
		Args:              usage(cobra.ExactArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			now, w := time.Now(), cmd.OutOrStdout()
			switch {
			case event != "" && at != "", list && event+at != "":
				return usagef("use only one of --event, --at and --list")
			case list && out.output == "svg":
				return usagef("-o svg draws a single failover and cannot be combined with --list")
			case args[0] == "":
				return usagef("the group name is empty; redfleet status lists the groups")
			}
			when, err := moment(at, now)
			if err != nil {
				return err
			}
			name, client, err := conn.open()
			if err != nil {
				return err
			}
			defer client.Close()
			conn.group = args[0]
			keys := fleet.KeysOf(name)
			entries, _, err := conn.history(cmd.Context(), client, keys)
			if err != nil {
				return err
			}
			events := records.Events(keys, conn.group, entries)
			all := replay.List(events)
			switch {
			case list && out.json():
				return writeJSON(w, failoversDocument{name, conn.group, all})
			case len(all) == 0 && list:
				_, err := fmt.Fprintf(w, "the history has no failover of group %s\n", conn.group)
				return err
			case len(all) == 0:
				return fmt.Errorf("the history has no failover of group %s; see: redfleet events %[1]s", conn.group)
			case list:
				return view.Failovers(w, all, time.Local, style(w))
			}
			f, err := chooseFailover(all, conn.group, event, when)
			if err != nil {
				return err
			}
			return showReplay(w, out.output, replay.Build(name, conn.group, events, f, now))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().StringVar(&event, "event", "", "show the failover that includes the event with this `ID`")
	cmd.Flags().StringVar(&at, "at", "", "show the failover nearest to this `TIME`, such as 03:12, \"2026-01-02 03:12\" or 2h (ago)")
	cmd.Flags().BoolVar(&list, "list", false, "list the group's failovers")
	return cmd
}

func chooseFailover(all []replay.Failover, group, event string, when time.Time) (replay.Failover, error) {
	id := strings.ToUpper(strings.TrimSpace(event))
	switch i := slices.IndexFunc(all, func(f replay.Failover) bool { return f.Is(id) }); {
	case i >= 0:
		return all[i], nil
	case event != "":
		return replay.Failover{}, fmt.Errorf("no recorded failover of group %s includes the event %q; see: redfleet replay %[1]s --list", group, event)
	case !when.IsZero():
		return replay.Nearest(all, when), nil
	}
	return all[len(all)-1], nil
}

func showReplay(w io.Writer, out output, r replay.Replay) error {
	switch out {
	case "json":
		return writeJSON(w, r)
	case "svg":
		return replay.SVG(w, r, time.Local)
	}
	return view.Replay(w, r, time.Local, style(w))
}

// moment parses a full or partial timestamp as printed by `events`, in now's zone, or a duration
// before now. A time of day means its latest occurrence. Empty text yields the zero time.
func moment(text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	if ago, err := time.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return now.Add(-ago.Abs()), nil
	}
	for _, layout := range []string{"2006-01-02 15:04:05Z07:00", time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, "T", " ", 1), now.Location()); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04"} {
		if t, err := time.ParseInLocation(layout, now.Format(time.DateOnly)+" "+text, now.Location()); err == nil {
			if t.Sub(now) > time.Minute {
				t = t.AddDate(0, 0, -1)
			}
			return t, nil
		}
	}
	return time.Time{}, usagef("--at %q is not a valid time; use 03:12, \"2026-01-02 03:12:45\", 2026-01-02T03:12:45Z, or 2h for two hours ago", text)
}
