package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// summaryTimeout limits the attempts to record a summary. An interrupt from a terminal also ends the SSH connections.
const summaryTimeout = 45 * time.Second

// finish records the summary of a run that has started, also after an interrupt, and completes its error.
func (m *maintenance) finish(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		m.ui.Progress("interrupted; recording the summary")
		err = admin.WithCode(admin.ExitUnreachable, errors.New("interrupted; a command or reboot that has begun continues"))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), summaryTimeout)
	defer cancel()
	done := fmt.Sprintf("%d of %s done, %d rebooted", len(m.run.Done), text.Count(len(m.all), "host"), len(m.run.Rebooted))
	if err == nil {
		m.summarize(ctx, fleet.SeverityNotice, "maintenance completed: "+done, strings.Join(m.result.Notes, "; "))
		return nil
	}
	what, next := "maintenance stopped", "run the same command again to continue"
	if known, ok := errors.AsType[*admin.Error](err); ok && known.Next != "" {
		next = known.Next + "; then " + next
	}
	if host := m.run.Current.Host; host != "" {
		what += " at " + host
		if state, _ := m.fleetState(ctx); m.run.OwnsDrain(state, host) {
			what += ", which stays drained"
			next += "\n      " + host + " stays drained until then; to give up, run: redfleet undrain " + host
		}
	}
	m.summarize(ctx, fleet.SeverityWarning, what+": "+done, err.Error())
	return &admin.Error{Code: admin.ExitCode(err), Err: err, Next: next}
}

// summarizeRefusal records that a run has not started, because nobody may be reading the output of a scheduled one.
func (m *maintenance) summarizeRefusal(ctx context.Context, err error) {
	if m.request.DryRun || errors.Is(err, errBusy) || ctx.Err() != nil || !slices.ContainsFunc(m.targets, (*maintainedHost).holdsLock) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	m.summarize(ctx, fleet.SeverityWarning, "maintenance did not start", err.Error())
}

// summarize writes the one event that describes the run.
func (m *maintenance) summarize(ctx context.Context, severity fleet.Severity, what, why string) {
	key := fleet.KeysOf(m.Fleet).Event(ulid.Make().String())
	event, err := records.Encode(fleet.Event{At: time.Now(), Who: m.caller.Name, Node: m.run.Current.Host, Kind: fleet.EventSummary,
		Severity: severity, What: what, Why: abbreviate(why)})
	if err == nil {
		err = poll(ctx, consul.RetryWindow, func() error { return m.createKey(ctx, key, event) })
	}
	if err != nil {
		m.ui.Progress("warning: cannot record the summary as an event: " + err.Error())
	}
}

// createKey can be repeated after a lost reply.
func (m *maintenance) createKey(ctx context.Context, key string, value []byte) error {
	client, err := m.client(ctx)
	if err != nil {
		return err
	}
	audited, err := client.Begin("maintain", m.ui).OpenConsul()
	if err != nil {
		return err
	}
	if _, err = audited.Txn(ctx, consul.Create(key, value)); errors.Is(err, consul.ErrConflict) {
		return nil
	}
	return err
}

// abbreviate fits an error into an event.
func abbreviate(text string) string {
	const limit = 500
	if text = strings.Join(strings.Fields(text), " "); len(text) > limit {
		return strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return text
}
