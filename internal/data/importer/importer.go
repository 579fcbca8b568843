// Package importer copies the keys of a live external Redis into a group.
//
// It enables CLIENT TRACKING on the source, copies all keys, and then recopies those that changed.
// Copying entire keys preserves the effect of any command, even if its keys span slots in the
// target. The source never forks and need not allow replication, which managed services block. A
// source without tracking is copied once, with its writers stopped, and then compared.
package importer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Labels of an import's side effects.
const (
	LabelClear  effect.Label = "import: empty the group"
	LabelCopy   effect.Label = "import: copy all keys"
	LabelPause  effect.Label = "import: hold the source's writes"
	LabelLast   effect.Label = "import: copy the last changes"
	LabelFence  effect.Label = "import: have the source refuse writes"
	LabelResume effect.Label = "import: end the source's pause"
)

// Options configures an import.
type Options struct {
	From From
	To   shards.Servers
	// Overwrite allows deleting the group's existing keys.
	Overwrite bool
	// DownAfter is the group's down_after or node_timeout, which limits the size of a value.
	DownAfter time.Duration
	// CutOver, if set, is performed as soon as the group is in sync. Otherwise the import waits for
	// RequestCutOver.
	CutOver *CutOver
	// Closure is set if the source is a group of the same fleet. It is not used with WritersStopped.
	Closure Closure
	// Begun is called once, after all checks and before the first change. An error aborts the
	// import.
	Begun func(context.Context) error
	// Progress receives progress messages.
	Progress func(string)
	// Step, if set, receives the state of the current step, often and from several goroutines. Progress ends a step.
	Step func(string)
	Hook effect.Hook
}

// CutOver specifies how the source is taken out of service.
type CutOver struct {
	// Pause limits how long the source's writes are paused.
	Pause time.Duration `json:"pause"`
	// WritersStopped declares that the source is idle, so it is neither paused nor fenced.
	WritersStopped bool `json:"writers_stopped"`
}

// Result describes a completed import.
type Result struct {
	From string `json:"from"`
	// Keys is the final key count. Again counts the keys copied again after a change. Restarts counts the times that
	// the import restarted.
	Keys     int64 `json:"keys"`
	Again    int64 `json:"copied_again"`
	Restarts int   `json:"restarts"`
	// PausedMS is how long the source's writes were paused.
	PausedMS int64 `json:"paused_ms"`
	// Fenced lists the source servers that now reject writes.
	Fenced   []string `json:"fenced"`
	Warnings []string `json:"warnings"`
	// ClosedGroup is the source, if it is a group of the same fleet. ProxiesMoved is true if its proxy addresses now
	// lead to the target.
	ClosedGroup  string `json:"closed_group,omitempty"`
	ProxiesMoved bool   `json:"proxies_moved,omitempty"`
}

// ErrNotEmpty is returned if the group has keys and Overwrite is not set.
var ErrNotEmpty = errors.New("the group is not empty")

// errRestart means that changes may have been missed, so the import must restart.
var errRestart = errors.New("changes may have been missed")

const (
	// failoverTimeout is how long to retry while the source or group has no master.
	failoverTimeout = 2 * time.Minute
	retryInterval   = time.Second
)

// Run imports the source and returns after the cut-over. On error, the source is unchanged and the
// group may hold some of the keys.
func Run(ctx context.Context, o Options) (Result, error) {
	if o.Step == nil {
		o.Step = func(string) {}
	}
	i := &importer{Options: o, id: rand.Text(), effects: effect.New(o.Hook), result: Result{From: o.From.String(), Fenced: []string{}, Warnings: []string{}}}
	i.mark = fmt.Sprintf(markPrefix+"%s, started at %s", o.From, time.Now().UTC().Format(time.RFC3339Nano))
	for wellAt, reported := time.Now(), ""; ; {
		a, err := i.open(ctx)
		if err == nil {
			err = a.run(ctx)
			a.close()
			if a.copied {
				wellAt = time.Now()
			}
			if isTransient(err) {
				i.result.Restarts++
			}
		}
		if err == nil || ctx.Err() != nil || !i.begun || !isTransient(err) || time.Since(wellAt) > failoverTimeout {
			return i.result, describe(err)
		}
		if err.Error() != reported {
			reported = err.Error()
			i.Progress("restarting the import: " + reported)
		}
		if ctxtime.Sleep(ctx, retryInterval) != nil {
			return i.result, context.Cause(ctx)
		}
	}
}

type importer struct {
	Options
	effects effect.Runner
	result  Result
	// id identifies the claim on the group. mark is stored in the group until the cut-over.
	id, mark string
	// begun is set once the group's keys belong to this import.
	begun bool
	// known holds the last discovered source servers, in case From becomes unreachable.
	known shards.Servers
}

// isTransient reports whether err is transient, as after a failover or flush.
func isTransient(err error) bool {
	known := []error{errRestart, keycopy.ErrChanged, shards.ErrUnsettled,
		redis.ErrUnreachable, redis.ErrLoading, redis.ErrMoved, redis.ErrFlushed}
	return slices.ContainsFunc(known, func(target error) bool { return errors.Is(err, target) })
}
