package ops

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// DrillRequest is the request of [Drill]. Via and Partition apply only to some kinds.
type DrillRequest struct {
	Kind    drill.Kind
	Group   string `arg:"group"`
	Shard   *int   `flag:"shard" help:"<NUMBER> of the target shard, in a cluster"`
	SVG     string `flag:"svg,local" help:"write a timeline diagram to <FILE>"`
	History string `flag:"history,local" help:"write the full recording to <FILE>, as JSON"`
	// Proxies are trusted with the group password, in addition to those on the group's nodes.
	Proxies []string `flag:"proxy,local" help:"trust the proxy at <HOST:PORT> with the group password; repeatable"`
	FaultOptions
	// Via is a command prefix for running as root on the master's node. Partition is how long an isolation lasts.
	Via       string
	Partition time.Duration
	// Lab is the directory of the lab that the caller's environment selects, if any.
	Lab string
}

// DrillResult is the report of a drill, with the analysis of its clients' writes.
type DrillResult struct {
	drill.Report
	Checked history.Result `json:"-"`
}

// Drill rehearses a failure on a live group.
func Drill(ctx context.Context, c *admin.Client, r DrillRequest, ui admin.UI) (_ *DrillResult, err error) {
	s := c.Begin("drill "+string(r.Kind), ui)
	defer s.End(&err)
	if err = r.validate(); err == nil && r.Kind == drill.Isolate {
		err = CheckPartition(r.Partition)
	}
	proxies, invalid := r.proxies()
	if err = cmp.Or(err, invalid, s.Connect()); err != nil {
		return nil, err
	}
	s.AuditGroup(r.Group)
	o := rehearsal.Options{Client: s.Consul, Fleet: s.Fleet, Group: r.Group, Kind: r.Kind, Timeout: r.Timeout, Force: r.Force,
		Cut: r.Partition, Via: strings.Fields(r.Via), Who: s.Caller.Name, Effects: effect.New(nil), Progress: s.Progressf}
	o.Extend, o.Proxies = s.UsesDefault("timeout"), proxies
	if o.Key, err = s.Target.FleetKey(ctx); err != nil {
		return nil, err
	}
	state, err := s.Load(ctx)
	if err = cmp.Or(err, state.CheckGroup(r.Group)); err != nil {
		return nil, err
	}
	if o.Shard, err = r.shard(state); err != nil {
		return nil, err
	}
	found, err := inspectGroup(ctx, o.Runner(), o.Request())
	if err != nil {
		return nil, err
	}
	if len(proxies) > 0 && !found.Target.Synchronous {
		return nil, admin.Usagef("group %s is not synchronous, so its drills use no proxy; omit --proxy", r.Group)
	}
	if o.Inject, err = injectInLab(r.Lab, o, found.Master.Node, found.Master.Addr); err != nil {
		return nil, err
	}
	o.From = found.Master.Node // nothing is done if the master moves in the meantime
	if err := s.Confirm(ctx, r.Yes, faultQuestion(o, found)); err != nil {
		return nil, err
	}
	if err := checkDrillCopies(ctx, o); err != nil {
		return nil, err
	}
	o.Move = func(ctx context.Context, o rehearsal.Options) (decide.Result, error) {
		if o.Shard == 0 {
			return switchOver(ctx, s, o.Request(), requestSwitchover, o.Runner())
		}
		op := shardfailover.New(ulid.Make().String(), o.Who, time.Now(), o.Group, o.Shard)
		op.Node, op.Force = o.From, o.Force
		_, err := s.RunOperation(ctx, state, op, o.Timeout+switchoverTimeout)
		return decide.Result{}, err
	}
	out, err := rehearsal.Run(ctx, o)
	switch {
	case errors.Is(err, switchover.ErrLocked):
		return nil, admin.WithCode(admin.ExitLocked, err)
	case out.Report.Kind == "":
		return nil, err
	}
	return &DrillResult{out.Report, out.Checked}, errors.Join(r.save(out), err, drillError(out.Report))
}

// checkDrillCopies is the copies gate of a drill, of which every kind promotes a replica. It precedes the drill, so that
// the comparison does not count as downtime.
func checkDrillCopies(ctx context.Context, o rehearsal.Options) error {
	op := o.Request()
	op.Drill = op.ID // the drill has no lock session yet
	if o.Shard != 0 {
		op.Cluster.Shards = []int{o.Shard}
	}
	return o.Runner().CheckCopies(ctx, op)
}

// proxies parses the addresses of --proxy.
func (r DrillRequest) proxies() ([]fleet.Addr, error) {
	all := make([]fleet.Addr, len(r.Proxies))
	for i, text := range r.Proxies {
		if all[i].UnmarshalText([]byte(text)) != nil || all[i].Host == "" {
			return nil, admin.Usagef("--proxy is %q; it must be a host and a write port, such as 10.0.0.20:7379", text)
		}
	}
	return all, nil
}

// shard requires a shard for a cluster and rejects it otherwise.
func (r DrillRequest) shard(state admin.State) (int, error) {
	switch l := state.Records.Groups[r.Group].Cluster; {
	case r.Shard != nil && l != nil:
		return *r.Shard, checkShardExists(l, r.Group, "shard", *r.Shard)
	case l != nil:
		return 0, admin.Usagef("%s is a cluster: select a master with --shard N; redfleet status %[1]s shows the shards", r.Group)
	case r.Shard != nil:
		return 0, admin.Usagef("group %s is not a cluster, or has not been created yet; omit --shard", r.Group)
	}
	return 0, nil
}

// save writes the requested files.
func (r DrillRequest) save(out rehearsal.Outcome) (err error) {
	if r.History != "" {
		text, encoding := json.MarshalIndent(out.History, "", "  ")
		err = cmp.Or(encoding, renameio.WriteFile(r.History, append(text, '\n'), 0o644))
	}
	if r.SVG != "" {
		var svg bytes.Buffer
		err = errors.Join(err, history.SVG(&svg, out.History, out.Checked), renameio.WriteFile(r.SVG, svg.Bytes(), 0o644))
	}
	return err
}

// inspectGroup inspects the group and returns an error if it is unsafe to proceed.
func inspectGroup(ctx context.Context, runner switchover.Runner, op fleet.Operation) (switchover.Finding, error) {
	found, err := runner.Check(ctx, op)
	if err != nil {
		return switchover.Finding{}, err
	}
	return found, found.Refused()
}

// faultQuestion returns the prompt for a drill or switchover.
func faultQuestion(o rehearsal.Options, found switchover.Finding) string {
	of := o.Group
	if o.Shard != 0 {
		of = fmt.Sprintf("shard %d of %s", o.Shard, o.Group)
	}
	impact := describeImpact(o, found.Ask.Node)
	switch {
	case found.Target.Synchronous && o.Kind == drill.Failover:
		impact = "Writes will be paused until the agents have promoted " + cmp.Or(o.To, "another member of the in-sync set") + "."
	case found.Target.Synchronous && o.Kind == drill.Isolate:
		impact = fmt.Sprintf("The master's node will be partitioned from its peers for %s. Writes through a proxy wait for a new master. "+
			"Writes that clients send directly to the old one are lost.", o.Cut)
	}
	return fmt.Sprintf("The master of %s is on %s (%s). %s\nContinue?", of, found.Master.Node, found.Master.Addr, impact)
}

// describeImpact describes the action and its impact on clients.
func describeImpact(o rehearsal.Options, asked string) string {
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
		"s after the partition ends; otherwise, until max_lag after it starts. A synchronous group loses no write "+
		"that a proxy has acknowledged.", o.Cut)
}

// CheckPartition validates the duration of an isolation.
func CheckPartition(cut time.Duration) error {
	if cut < drill.MinIsolation || cut > drill.MaxIsolation {
		return admin.Usagef("--for is %s; it must be %s to %s", cut, drill.MinIsolation, drill.MaxIsolation)
	}
	return nil
}

// drillError returns the exit error for a completed drill. Leftover test keys do not affect it.
func drillError(r drill.Report) error {
	switch {
	case !r.Done:
		return nil
	case len(r.Violations) > 0:
		return admin.WithCode(admin.ExitCheckFailed, nil)
	case !r.Whole:
		return admin.WithCode(admin.ExitUnreachable, fmt.Errorf("group %s did not become healthy within --timeout: %s", r.Group, r.Why))
	}
	return nil
}
