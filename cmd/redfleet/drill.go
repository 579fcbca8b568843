package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// drillFlags holds the flags of drill and failover.
type drillFlags struct {
	conn         connection
	out          output
	via          string
	cut, timeout time.Duration
	force        []string
	yes          bool
	from, to     string
	shard        int
	shards       []int
	all          bool
	svg, history string
}

func newDrill() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "drill",
		Short: "Rehearse a failure on a live group, and measure what clients see",
		Long: `Rehearses a failure on a live group: a switchover, a master crash, or a network partition that isolates the master.
Two test clients each send 50 writes per second, using Sentinel, to keys with the prefix redfleet:drill, which are
deleted afterwards. The drill reports how long writes were unavailable, which acknowledged writes were lost, and
when the group was healthy again.

In a cluster, the drill targets the master of one shard (--shard), and the clients write to that shard.

The failure also affects your applications.`,
		Example: `  redfleet drill failover sessions
  redfleet drill kill sessions --via 'ssh root@{node}'
  redfleet drill isolate sessions --for 20s
  redfleet drill kill shop --shard 2`,
	})
	for _, kind := range drill.Kinds() {
		cmd.AddCommand(newDrillOf(kind))
	}
	cmd.AddCommand(newDrillAct())
	return cmd
}

func newDrillOf(kind drill.Kind) *cobra.Command {
	f := &drillFlags{}
	cmd := &cobra.Command{
		Use:   string(kind) + " GROUP",
		Short: map[drill.Kind]string{drill.Failover: "Rehearse a switchover", drill.Kill: "Kill the master process to rehearse a failover", drill.Isolate: "Isolate the master's node with a temporary network partition"}[kind],
		Long: map[drill.Kind]string{
			drill.Failover: `Performs a switchover like redfleet failover, without losing acknowledged writes: pauses writes on the master, requests
a failover from one sentinel, makes the old master a replica, and waits until the group is healthy.`,
			drill.Kill: `Kills the master process (SIGKILL) and waits until the group is healthy. This needs root on the master's node, which
agents do not provide. Use --via to run the command there; otherwise it is printed for you to run.`,
			drill.Isolate: `Partitions the master's node from the group's other servers and sentinels for the duration of --for, while clients can
still reach it, and waits until the group is healthy. The partition expires automatically, even if redfleet crashes.
This needs root on that node. Use --via to run the command there; otherwise it is printed for you to run. Run the drill
from a host outside the group, because the group's other nodes lose their connection to the master.`,
		}[kind] + `

The drill is refused if a check of redfleet verify fails (--force CHECK ignores it), no majority of sentinels agrees,
a sentinel is in TILT mode, or no replica can be promoted.

Exit codes: 0 completed and healthy again · 1 refused or failed · 2 not confirmed · 3 a guarantee was violated ·
5 a drill or switchover is in progress · 6 not healthy in time, or Consul is unreachable.`,
		Example: map[drill.Kind]string{
			drill.Failover: "  redfleet drill failover sessions\n  redfleet drill failover sessions --yes -o json",
			drill.Kill:     "  redfleet drill kill sessions --via 'ssh root@{node}'\n  redfleet drill kill sessions          # shows what to run on the master's node",
			drill.Isolate:  "  redfleet drill isolate sessions --for 20s --via 'ssh root@{address}'",
		}[kind],
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&f.conn),
		RunE:              func(cmd *cobra.Command, args []string) error { return f.run(cmd, kind, args[0]) },
	}
	f.usual(cmd)
	flags := cmd.Flags()
	flags.IntVar(&f.shard, "shard", 0, "`NUMBER` of the target shard, in a cluster")
	flags.StringVar(&f.svg, "svg", "", "write a timeline diagram to `FILE`")
	flags.StringVar(&f.history, "history", "", "write the full recording to `FILE`, as JSON")
	if kind.OnMachine() {
		flags.StringVar(&f.via, "via", "", "`COMMAND` prefix for running as root on the master's node, containing {node} or {address}")
	}
	if kind == drill.Isolate {
		flags.DurationVar(&f.cut, "for", drill.UsualCut, "duration of the partition")
	}
	return cmd
}

// usual adds the flags common to drill and failover.
func (f *drillFlags) usual(cmd *cobra.Command) {
	f.conn.flags(cmd)
	f.conn.keyFlag(cmd)
	f.out.flag(cmd)
	flags := cmd.Flags()
	flags.DurationVar(&f.timeout, "timeout", 2*time.Minute, "how long to wait for the group to be healthy again")
	flags.StringArrayVar(&f.force, "force", nil, "ignore this failing `CHECK` of redfleet verify; repeatable")
	flags.BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
}

func (f *drillFlags) run(cmd *cobra.Command, kind drill.Kind, group string) error {
	o, err := f.options(cmd, kind, group)
	if err != nil {
		return err
	}
	defer o.Client.Close()
	defer lostOutput()()
	if o.Key, err = f.conn.loadKey(); err != nil {
		return err
	}
	w, err := f.conn.load(cmd.Context())
	if err != nil {
		return err
	}
	if err := w.group(group); err != nil {
		return err
	}
	if err := f.checkShard(cmd, w, group); err != nil {
		return err
	}
	found, err := f.fit(cmd, o)
	if err != nil {
		return err
	}
	if err := f.agreed(cmd, &o, found); err != nil {
		return err
	}
	o.Move = func(ctx context.Context, o rehearsal.Options) (drill.Switched, error) {
		if o.Shard != 0 {
			return f.moveShard(cmd, w, o)
		}
		return moveMaster(ctx, o, cmd.ErrOrStderr())
	}
	out, err := rehearsal.Run(cmd.Context(), o)
	if errors.Is(err, rehearsal.ErrLocked) {
		return &exitError{exitLocked, err}
	}
	if out.Report.Kind == "" {
		return err
	}
	return errors.Join(f.tell(cmd, out), err, ended(out.Report))
}

// fit inspects the group and returns an error if it is unsafe to proceed.
func (f *drillFlags) fit(cmd *cobra.Command, o rehearsal.Options) (rehearsal.Finding, error) {
	found, err := rehearsal.Look(cmd.Context(), o)
	if err != nil {
		return rehearsal.Finding{}, err
	}
	return found, found.Refused()
}

// agreed describes the action and prompts for confirmation. It pins o.From, so nothing is done if
// the master moves in the meantime.
func (f *drillFlags) agreed(cmd *cobra.Command, o *rehearsal.Options, found rehearsal.Finding) error {
	o.From = found.Master.Node
	if f.yes {
		return nil
	}
	of := o.Group
	if o.Shard != 0 {
		of = fmt.Sprintf("shard %d of %s", o.Shard, o.Group)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The master of %s is on %s (%s). %s\n", of, found.Master.Node, found.Master.Addr, foretold(*o, found.Ask.Node))
	if !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Continue?") {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	return nil
}

// foretold describes the action and its impact on clients.
func foretold(o rehearsal.Options, asked string) string {
	const wait = " Clients cannot write until another server is master or this one is back."
	switch o.Kind {
	case drill.Failover:
		if o.Shard != 0 {
			return "Writes will be paused, and a replica will take over." + wait
		}
		if o.To != "" {
			return "Once the sentinels prefer " + o.To + " as master, writes will be paused and that server will take over." + wait
		}
		return "Writes will be paused, and the sentinel on " + asked + " will be asked to start a failover." + wait
	case drill.Kill:
		return "The master process will be killed." + wait
	case drill.Isolate:
	}
	if o.Shard != 0 {
		return fmt.Sprintf("The master's node and all its instances will be partitioned from the other cluster nodes for %s. Clients "+
			"can still reach it, and the writes that it accepts until the node timeout are lost once another server is master.", o.Cut)
	}
	return fmt.Sprintf("The master's node will be partitioned from its peers for %s. Clients can still reach it, and the writes that it "+
		"accepts are lost once another server is master. With durability = \"fast\", it accepts writes until about 10 "+
		"s after the partition ends; otherwise, until max_lag after it starts.", o.Cut)
}

func (f *drillFlags) options(cmd *cobra.Command, kind drill.Kind, group string) (rehearsal.Options, error) {
	o := rehearsal.Options{Group: group, Kind: kind, Shard: f.shard, To: f.to, Cut: f.cut, Timeout: f.timeout, Force: f.force, Via: strings.Fields(f.via), Who: who(cmd.Context()), Effects: effect.New(nil)}
	if f.out.json() && !f.yes {
		return o, usagef("cannot prompt for confirmation with -o json; add --yes")
	}
	if f.timeout < time.Second || f.timeout > time.Hour {
		return o, usagef("--timeout is %s; it must be 1s to 1h", f.timeout)
	}
	if kind == drill.Isolate {
		if err := checkCut(f.cut); err != nil {
			return o, err
		}
	}
	for _, name := range f.force {
		if !drill.Forceable(name) {
			return o, usagef("--force %s: this cannot be overridden; --force takes the name of a check of redfleet verify", name)
		}
	}
	o.Tell = func(format string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), format+"\n", args...) }
	var err error
	if o.Fleet, err = f.conn.fleetName(); err != nil {
		return o, err
	}
	o.Client, err = f.conn.client()
	return o, err
}

func checkCut(cut time.Duration) error {
	if cut < drill.ShortestCut || cut > drill.LongestCut {
		return usagef("--for is %s; it must be %s to %s", cut, drill.ShortestCut, drill.LongestCut)
	}
	return nil
}

// tell prints the report and writes the requested files.
func (f *drillFlags) tell(cmd *cobra.Command, out rehearsal.Outcome) (err error) {
	if f.history != "" {
		err = errors.Join(err, writeTo(f.history, func(w io.Writer) error { return writeJSON(w, out.History) }))
	}
	if f.svg != "" {
		err = errors.Join(err, writeTo(f.svg, func(w io.Writer) error { return history.SVG(w, out.History, out.Checked) }))
	}
	stdout := cmd.OutOrStdout()
	if f.out.json() {
		return errors.Join(err, writeJSON(stdout, out.Report))
	}
	if out.Report.Done {
		err = errors.Join(err, view.History(stdout, out.Checked, style(stdout)))
	}
	for _, line := range out.Report.Summary() {
		fmt.Fprintln(stdout, line)
	}
	return err
}

// writeTo writes a file atomically.
func writeTo(path string, write func(io.Writer) error) error {
	var text bytes.Buffer
	if err := write(&text); err != nil {
		return err
	}
	return renameio.WriteFile(path, text.Bytes(), 0o644)
}

// ended returns the exit error for a completed drill. Leftover test keys do not affect it.
func ended(r drill.Report) error {
	switch {
	case !r.Done:
		return nil
	case len(r.Violations) > 0:
		return &exitError{code: exitCheckFailed}
	case !r.Whole:
		return &exitError{exitUnreachable, fmt.Errorf("group %s did not become healthy within --timeout: %s", r.Group, r.Why)}
	}
	return nil
}
