package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// overlapTimeout is how long a cell's operations may take once unblocked.
	overlapTimeout = 8 * time.Minute
	// quietTimeout is how long an open operation may stall without reporting why.
	quietTimeout = 45 * time.Second
	// stallTime is how long the second operation must stall to count as waiting for the first.
	stallTime   = 12 * time.Second
	overlapPoll = 500*time.Millisecond + 31*time.Nanosecond
)

// overlap is the operator of one cell. It interrupts an operation, follows redfleet's advice, and
// resubmits refused or lost commands.
type overlap struct {
	*World
	cell Cell
	// seen holds each operation's last observed state and when it changed.
	seen map[string]seenRequest
	// wanted is the group in the last spec that was accepted.
	wanted  fleet.GroupSpec
	resumes int
	// acknowledged are the keys that the client of the cell has written.
	acknowledged []string
}

type seenRequest struct {
	request fleet.Operation
	since   time.Duration
}

// submission is a command and its outcome.
type submission struct {
	command command
	ids     []string
	err     error
}

// playOverlap runs the cell of the schedule and returns its result.
func (w *World) playOverlap(ctx context.Context) *Cell {
	o := &overlap{World: w, cell: *w.schedule.Overlap, seen: map[string]seenRequest{}}
	pause(ctx, time.Second)
	w.clients.apply(Apply)
	w.waits.Go(func() { o.write(ctx) })
	o.play(ctx)
	o.noteRequests()
	w.mu.Lock()
	violations := slices.Clone(w.failures)
	w.mu.Unlock()
	if len(violations) > 0 {
		o.end(Stuck, violations[0])
	}
	o.cell.Result = cmp.Or(o.cell.Result, Both)
	return &o.cell
}

func (o *overlap) play(ctx context.Context) {
	a, b := actionNamed(o.cell.First), actionNamed(o.cell.Second)
	if !o.prepare(ctx, a, b) {
		return
	}
	restore, _ := o.hitConsul(Event{Kind: Rollback}, nil)
	first := o.begin(ctx, a)
	if o.failed() {
		return
	}
	pending := []*submission{first}
	switch b.name {
	case midwaySnapshot:
		restore, _ = o.hitConsul(Event{Kind: Rollback}, nil)
		o.finish(ctx)
		fallthrough
	case olderSnapshot, recoverAction:
		o.loseRecords(ctx, restore)
	default:
		second := o.submit(&submission{command: b.ask(o.World)})
		if o.forcesAsAdvised(ctx, second.err) {
			o.end(Refused, second.err.Error())
			o.submit(second)
		}
		o.watchSecond(ctx, first, second)
		pending = append(pending, second)
	}
	o.finish(ctx)
	if a.createsGroup && b.needsMove {
		o.requireRefusal(ctx, first, pending[len(pending)-1])
		return
	}
	if b.name == deadNodeAction { // the first may have been refused because of the dead node
		slices.Reverse(pending)
	}
	for _, s := range pending {
		o.resubmit(ctx, s)
	}
	o.checkEnd(ctx)
}

// prepare runs the actions' prerequisites and waits until the group is healthy.
func (o *overlap) prepare(ctx context.Context, actions ...action) bool {
	pause(ctx, 8*time.Second)
	if o.schedule.adopts() {
		return o.await(ctx, settleTimeout, func() string { return cmp.Or(o.verifyProblem(), o.whyNotAdoptable()) })
	}
	for _, a := range actions {
		if o.await(ctx, settleTimeout, o.verifyProblem); a.prepare != nil {
			o.submit(&submission{command: a.prepare(o.World)})
			o.finish(ctx)
		}
	}
	o.wanted = o.mainSpec()
	return o.await(ctx, settleTimeout, o.verifyProblem)
}

// begin brings the first operation to the cell's state. An operation that cannot be paused while
// running is created paused.
func (o *overlap) begin(ctx context.Context, a action) *submission {
	ask, pausedAtOnce := a.ask(o.World), false
	s := o.submit(&submission{command: func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		requests, spec, err := ask(now, create)
		if last := len(requests) - 1; last >= 0 && o.cell.State == Paused && (brief(requests[last]) || a.name == rotateKeyAction || a.createsGroup) {
			requests[last].Paused, pausedAtOnce = operatorName, true
		}
		return requests, spec, err
	}})
	if s.command = ask; s.err != nil {
		o.end(Stuck, "refused in a healthy group: "+s.err.Error())
	}
	if pausedAtOnce || o.failed() {
		return s
	}
	id := s.ids[len(s.ids)-1]
	op := o.request(id)
	for until := o.now() + overlapTimeout; !operation.Begun(op) || a.midway != "" && op.Phase != a.midway; op = o.request(id) {
		if op.Phase == fleet.OperationDone || o.now() > until {
			o.end(Stuck, "it was not seen under way: "+kinds.All().DescribeProgress(op))
			return s
		}
		if operation.Begun(op) {
			pause(ctx, overlapPoll/5)
		}
		pause(ctx, 3*time.Millisecond+7*time.Nanosecond)
	}
	if op.Phase == fleet.OperationMoving {
		pause(ctx, time.Second)
	}
	o.hold(ctx, a, op)
	return s
}

func (o *overlap) hold(ctx context.Context, a action, op fleet.Operation) {
	switch o.cell.State {
	case Paused:
		var err error
		for range 5 { // the coordinator writes the same record
			if err = o.runRequest(func(now fleet.State, _ string) (fleet.Operation, *fleet.SpecRecord, error) {
				op, err := kinds.All().Pause(now.Operations[op.ID], operatorName)
				return op, nil, err
			}); err == nil {
				return
			}
		}
		o.end(Stuck, "it cannot be paused: "+err.Error())
	case Halted:
		a.halt(o.World, op)
		o.await(ctx, time.Minute, func() string { return unless(a.copies || o.request(op.ID).Halted, "it does not halt") })
	}
}

func unless(ok bool, text string) string {
	if ok {
		return ""
	}
	return text
}

func (o *overlap) submit(s *submission) *submission {
	var requests []fleet.Operation
	requests, s.err = o.runCommand(s.command)
	if s.ids = nil; s.err != nil {
		o.trace(operatorName, "refused: %v", s.err)
		return s
	}
	for _, op := range requests {
		s.ids = append(s.ids, op.ID)
		o.trace(operatorName, "requests %s: %s", op.ID, kinds.All().Describe(op))
		if op.Into != "" {
			o.waits.Go(func() { o.copyKeys(o.checker.ctx, op) })
		}
	}
	o.wanted = o.mainSpec()
	return s
}

// watchSecond follows the second operation until it completes or stalls, and records whether it
// waited.
func (o *overlap) watchSecond(ctx context.Context, first, second *submission) {
	if second.err != nil {
		o.end(Refused, second.err.Error())
		return
	}
	o.await(ctx, overlapTimeout, func() string {
		for _, id := range second.ids {
			op := o.request(id)
			if op.Phase == fleet.OperationDone {
				continue
			}
			still := o.now()-o.seen[id].since > stallTime
			if slices.ContainsFunc(first.ids, func(other string) bool { return strings.Contains(op.Waits, other) }) || still && op.Waits != "" && (o.awaitsOperator() || advisesFailover(op)) {
				o.end(Waits, op.Waits)
				if op.Kind == fleet.OperationDrain && still && actionNamed(o.cell.First).midway == fleet.OperationMoving {
					o.end(Stuck, "a drain waits for slots to move: "+op.Waits)
				}
				return unless(still, op.Waits)
			}
			return kinds.All().DescribeProgress(op)
		}
		return ""
	})
}

// awaitsOperator reports whether something waits for the operator.
func (o *overlap) awaitsOperator() bool {
	now, _ := o.records()
	return len(now.DrainedIn("main")) > 0 || slices.ContainsFunc(operation.Open(now), func(op fleet.Operation) bool { return op.Paused != "" || op.Halted })
}

// mentionsLoss matches events that report a restore or recovery of the records.
var mentionsLoss = regexp.MustCompile(`(?i)restor|recover|rebuil|snapshot`)

// loseRecords restores or empties Consul. If that loses an operation, an event must report it.
func (o *overlap) loseRecords(ctx context.Context, restore func()) {
	if o.failed() {
		return
	}
	before, began := o.requests(), time.Now()
	if o.cell.Second == recoverAction {
		o.hitConsul(Event{Kind: LoseConsul}, nil)
		o.recoverFleet(Event{Kind: RecoverFleet, For: 30 * time.Second})
		o.recoverAtLast(ctx) // follows the advice to leave out a node that has no goal yet
	} else {
		restore()
	}
	o.trace(operatorName, "the records were lost")
	reached := func(op fleet.Operation) bool {
		return op.Phase != fleet.OperationPending && op.Into == "" && o.request(op.ID).ID == ""
	}
	if slices.ContainsFunc(before, reached) && !o.poll(ctx, settleTimeout, func() bool {
		return slices.ContainsFunc(listed[fleet.Event](o.World, keys.Events()), func(e fleet.Event) bool {
			return e.At.After(began) && mentionsLoss.MatchString(e.What+e.Why)
		})
	}) {
		o.end(Silent, "no event reports that the records were lost")
	}
	pause(ctx, 10*time.Second)
	o.wanted = o.mainSpec()
}

// finish resumes what is paused or halted, undrains nodes, and waits until no operation is open.
func (o *overlap) finish(ctx context.Context) {
	const mostResumes = 3
	o.await(ctx, overlapTimeout, func() string {
		now, _ := o.records()
		open := operation.Open(now)
		for _, op := range open {
			if (op.Paused != "" || op.Halted) && o.runRequest(resume(op.ID)) == nil {
				o.trace(operatorName, "resumes %s", kinds.All().DescribeProgress(op))
				if o.resumes++; o.resumes > mostResumes {
					o.end(Stuck, "it halts again after each resume: "+kinds.All().DescribeProgress(op))
				}
			}
		}
		if len(open) == 1 && advisesFailover(open[0]) {
			_, _ = o.runCommand(switchOver(o.World)) // the next poll shows whether it was written
		}
		if drained := now.DrainedIn("main"); len(drained) > 0 {
			node := drained[0]
			if !slices.ContainsFunc(open, func(op fleet.Operation) bool { return op.Node == node && len(op.Groups) == 0 }) {
				_, _ = o.runCommand(drainCommand(fleet.OperationUndrain, node)) // the next poll shows whether it was written
			}
			return node + " is drained; " + describeRequests(open)
		}
		return describeRequests(open)
	})
}

// advisesForce matches the advice to override the fence, with the node, the instance and the rule.
var advisesForce = regexp.MustCompile(`on (\w+) to start: redfleet fence (\S+) --force ([\w-]+)`)

// forcesAsAdvised runs `redfleet fence --force` if a refusal advises it, and reports whether it did.
func (o *overlap) forcesAsAdvised(ctx context.Context, refusal error) bool {
	advice := advisesForce.FindStringSubmatch(fmt.Sprint(refusal))
	if advice == nil {
		return false
	}
	if err := o.forceFence(ctx, advice[1], advice[2], advice[3]); err != nil {
		o.end(Stuck, "the advice does not work: "+err.Error())
	}
	return true
}

func advisesFailover(op fleet.Operation) bool {
	return strings.HasSuffix(op.Waits, "redfleet failover main")
}

func describeRequests(requests []fleet.Operation) string {
	var all []string
	for _, op := range requests {
		all = append(all, kinds.All().DescribeProgress(op))
	}
	return strings.Join(all, " | ")
}

// incomplete returns why a submission was not executed, or "" if it completed or was superseded.
func (o *overlap) incomplete(s *submission) string {
	if s.err != nil {
		return unless(errors.Is(s.err, errUnchanged), s.err.Error())
	}
	for _, id := range s.ids {
		switch op := o.request(id); {
		case op.ID == "":
			return "its record is lost"
		case op.Refused && op.Outcome == "":
			o.end(Silent, "it ended without a reason: "+kinds.All().DescribeProgress(op))
		case op.Refused && !strings.Contains(op.Outcome, "took over"):
			o.end(Refused, op.Outcome)
			return op.Outcome
		}
	}
	return ""
}

// resubmit repeats a command that was refused or lost. With nothing else under way it has to succeed.
func (o *overlap) resubmit(ctx context.Context, s *submission) {
	if o.failed() || o.incomplete(s) == "" || o.cell.removes() && o.mainSpec().Name == "" {
		return
	}
	if o.cell.Second != deadNodeAction {
		o.await(ctx, settleTimeout, func() string { return cmp.Or(o.verifyProblem(), o.unreported()) })
	}
	if why := o.incomplete(o.submit(s)); why == "" {
		o.finish(ctx)
	}
	if why := o.incomplete(s); why != "" {
		o.end(Stuck, "refused again, with nothing else under way: "+why)
	}
}

// requireRefusal ends a cell whose second operation needs the adopted instances to move. The models lack that move, so the
// cell ends when the adoption is complete and the operation is refused for that reason.
func (o *overlap) requireRefusal(ctx context.Context, adoption, second *submission) {
	if o.cell.Second == removeAction && o.mainSpec().Name == "" { // it cancelled the adoption
		o.await(ctx, settleTimeout, func() string { return o.dataPlane(ctx) })
	} else {
		o.resubmit(ctx, adoption)
		if o.cell.Second != deadNodeAction { // a group with a dead node does not pass verification
			o.await(ctx, settleTimeout, o.whyNotAdopted)
		}
		if why := o.incomplete(o.submit(second)); !strings.Contains(why, "was adopted") && !strings.Contains(why, "an adopted group cannot") {
			o.end(Stuck, "it is not refused until the instances have moved: "+why)
		}
	}
	o.checkData(ctx)
}

// unreported names a node whose report Consul lacks. An agent without instances notices at its next
// heartbeat.
func (o *overlap) unreported() string {
	now, _ := o.records()
	for _, n := range o.nodes {
		if !now.Reports[n.name].Alive {
			return "no report from " + n.name
		}
	}
	return ""
}
