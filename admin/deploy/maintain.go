package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// maxConcurrentMoves limits the groups whose masters return at once, as in a drain.
const maxConcurrentMoves = 5

// MaintainRequest is the request of [Maintain].
type MaintainRequest struct {
	Access
	Run            string        `flag:"run" help:"shell <COMMAND> to run as root on each host"`
	Reboot         bool          `flag:"reboot" help:"reboot each host after the command"`
	RebootIfNeeded bool          `flag:"reboot-if-needed" help:"reboot a host only if its updates need that"`
	DryRun         bool          `flag:"dry-run" help:"check the fleet and show the steps without taking them"`
	Timeout        time.Duration `flag:"timeout" default:"30m" help:"maximum time for each host's command, its reboot and its recovery"`
}

func (r MaintainRequest) reboot() (maintain.Reboot, error) {
	switch {
	case strings.TrimSpace(r.Run) == "":
		return "", admin.Usagef("--run is missing or empty; to only reboot the hosts, use --run true --reboot")
	case r.Timeout <= 0:
		return "", admin.Usagef("--timeout is %s; it must be a positive duration, such as 1h", r.Timeout)
	case r.Reboot && r.RebootIfNeeded:
		return "", admin.Usagef("use --reboot or --reboot-if-needed, not both")
	case r.Reboot:
		return maintain.RebootAlways, nil
	case r.RebootIfNeeded:
		return maintain.RebootIfNeeded, nil
	}
	return maintain.RebootNever, nil
}

// MaintainResult is the JSON output of maintain.
type MaintainResult struct {
	Fleet  string `json:"fleet"`
	DryRun bool   `json:"dry_run"`
	// Reboot is `never`, `always` or `if-needed`.
	Reboot maintain.Reboot `json:"reboot"`
	// Done lists the hosts that are done, including those from before an interruption.
	Done []string `json:"done"`
	// Rebooted lists the hosts that are done and have rebooted.
	Rebooted []string `json:"rebooted"`
	// Pending lists the remaining hosts, in the order of their turns.
	Pending []string `json:"pending"`
	// Masters lists the current masters. It is absent after a failure.
	Masters []maintain.Master `json:"masters,omitempty"`
	// Notes lists what needs attention.
	Notes []string `json:"notes"`
}

// maintenance is one invocation of Maintain.
type maintenance struct {
	*session
	request MaintainRequest
	reboot  maintain.Reboot
	targets []*maintainedHost
	// holder describes this process to another that finds the hosts locked.
	holder string
	run    maintain.Run
	result *MaintainResult
}

// Maintain runs a command on one host of a fleet at a time, and reboots it, while the groups keep serving.
func Maintain(ctx context.Context, caller admin.Caller, request MaintainRequest, ui admin.UI) (*MaintainResult, error) {
	reboot, err := request.reboot()
	if err != nil {
		return nil, err
	}
	d, err := openDirectory(request.Dir)
	if err != nil {
		return nil, err
	}
	m := &maintenance{session: newSession(ctx, d, request.Access, caller, ui), request: request, reboot: reboot,
		holder: fmt.Sprintf("%s on %s, since %s", caller.Name, caller.From, time.Now().UTC().Format(time.DateTime+" MST")),
		result: &MaintainResult{Fleet: d.Fleet, DryRun: request.DryRun, Reboot: reboot, Notes: []string{}}}
	for _, h := range m.all {
		m.targets = append(m.targets, &maintainedHost{host: h})
	}
	defer m.disconnect()
	if err := m.prepare(ctx); err != nil {
		m.summarizeRefusal(ctx, err)
		return nil, refusal(err)
	}
	if !request.DryRun {
		err = m.finish(ctx, m.perform(ctx))
	}
	m.result.Done, m.result.Rebooted = append([]string{}, m.run.Done...), append([]string{}, m.run.Rebooted...)
	m.result.Pending = append([]string{}, m.run.Pending(namesOf(m.all))...)
	return m.result, err
}

// prepare decides where the run begins, and checks it. It changes nothing.
func (m *maintenance) prepare(ctx context.Context) error {
	m.ui.Progress("connecting to " + m.hostNames())
	if err := m.open(ctx); err != nil {
		return err
	}
	if err := m.checkNotLocal(ctx); err != nil {
		return err
	}
	// A host at which a run has stopped need not be healthy. Its visit checks the others.
	hosts := namesOf(m.all)
	midVisit := m.run.Unfinished() && slices.Contains(hosts, m.run.Current.Host)
	if !midVisit {
		if err := m.gate(ctx, func() error { return m.checkFleet(ctx) }); err != nil {
			return err
		}
	}
	state, err := m.fleetState(ctx)
	if err = cmp.Or(err, admin.RequireSupportedDaemons(state)); err != nil {
		return err
	}
	last, why := m.run, ""
	m.run, why = last.Continue(ulid.Make().String(), maintain.Job(m.request.Run, m.reboot), hosts, state)
	if why != "" {
		m.ui.Progress("starting the unfinished run over, because " + why)
	} else if last.Unfinished() {
		m.ui.Progress(fmt.Sprintf("continuing the unfinished run: %d of %s done", len(m.run.Done), text.Count(len(hosts), "host")))
	}
	if m.request.DryRun {
		m.describe(state)
	}
	if proxies := m.hosts.With(specfile.RoleProxy); len(proxies) == 1 && m.reboot != maintain.RebootNever {
		m.ui.Progress("warning: " + proxies[0].Name + " runs the only proxy, so its clients are cut off while it reboots")
	}
	if midVisit {
		return nil
	}
	return m.checkPlan(ctx, state)
}

// perform visits the pending hosts, and then returns the masters.
func (m *maintenance) perform(ctx context.Context) error {
	for _, name := range m.run.Pending(namesOf(m.all)) {
		if err := m.visit(ctx, m.target(name)); err != nil {
			return err
		}
	}
	if err := m.returnMasters(ctx); err != nil {
		return err
	}
	state, err := m.fleetState(ctx)
	if err != nil {
		return err
	}
	m.describe(state)
	m.run.Finished = true
	return m.saveRun(ctx)
}

// describe adds the masters to the result, and the nodes that the run leaves as they are.
func (m *maintenance) describe(state fleet.State) {
	m.result.Masters = maintain.Masters(state)
	for _, node := range state.KnownNodes() {
		switch listed := slices.Contains(namesOf(m.all), node); {
		case !listed && state.Reports[node].Alive:
			m.result.Notes = append(m.result.Notes, node+" is skipped, because it is not in "+setup.HostsFile)
		case state.Drained(node) && !m.run.OwnsDrain(state, node):
			m.result.Notes = append(m.result.Notes, node+" stays drained, because that was requested outside this run")
		}
	}
}

// operations returns the means to submit the run's operations. The audit log shows args.
func (m *maintenance) operations(ctx context.Context, args ...string) (ops.Maintenance, error) {
	client, err := m.client(ctx, args...)
	return ops.Maintenance{Client: client, UI: m.ui, By: m.run.Requester(m.caller.Name)}, err
}

// returnMasters moves the masters to where they belong, the shards of each cluster in turn.
func (m *maintenance) returnMasters(ctx context.Context) error {
	state, err := m.fleetState(ctx)
	if err != nil {
		return err
	}
	moves, notes := maintain.Moves(state, m.run.Masters)
	m.result.Notes = append(m.result.Notes, notes...)
	byGroup := map[string][]maintain.Master{}
	for _, move := range moves {
		byGroup[move.Group] = append(byGroup[move.Group], move)
	}
	operations, err := m.operations(ctx)
	if err != nil {
		return err
	}
	group, moving := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentMoves)
	for _, moves := range byGroup {
		group.Go(func() error {
			for _, move := range moves {
				if moving.Err() != nil { // a switchover that has begun is awaited, but no other starts
					return moving.Err()
				}
				m.ui.Progress(move.Subject() + ": move the master to " + move.Node)
				if err := operations.MoveMaster(ctx, move.Group, move.Shard, move.Node); err != nil {
					return fmt.Errorf("cannot move the master of %s to %s: %w", move.Subject(), move.Node, err)
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return m.awaitHealthy(ctx)
}
