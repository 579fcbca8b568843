package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newOperations() *cobra.Command {
	var conn connection
	var out output
	var watch, all bool
	cmd := &cobra.Command{
		Use:   "operations",
		Short: "List, pause, resume or abort operations",
		Long: `Lists long-running operations, such as node removals and replacements, group adoptions and removals, configuration
changes and switchovers. It shows the progress of each and what it is waiting for. The coordinator runs them one at a
time per group, and they continue if you close your terminal.`,
		Example: `  redfleet operations
  redfleet operations --watch
  redfleet operations pause
  redfleet operations --all -o json | jq -r '.operations[] | select(.refused) | .outcome'`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("unknown command %q%s; see: %s --help", args[0], didYouMean(args[0], []string{"pause", "resume", "abort"}), cmd.CommandPath())
			}
			conn.anyGroup = true
			w, err := conn.load(cmd.Context())
			if err != nil {
				return err
			}
			if watch {
				return watchOperations(cmd.Context(), &conn, w, out, all, cmd.OutOrStdout())
			}
			return showOperations(cmd.OutOrStdout(), kinds.All().List(w.name, w.world, all), out)
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "watch for changes (with -o json, one document per line)")
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include finished operations that are still retained")
	cmd.AddCommand(newPause(), newResume(), newAbort())
	return cmd
}

func showOperations(w io.Writer, l operation.List, out output) error {
	if out.json() {
		return writeJSON(w, l)
	}
	return view.Operations(w, l, time.Local, style(w))
}

// watchOperations prints the operations on every change until interrupted.
func watchOperations(ctx context.Context, conn *connection, first world, out output, all bool, w io.Writer) error {
	last := ""
	err := conn.watch(ctx, first, func(now world) error {
		l := kinds.All().List(now.name, now.world, all)
		line, err := json.Marshal(l)
		if err != nil || string(line) == last {
			return err
		}
		last = string(line)
		if out.json() {
			_, err = fmt.Fprintln(w, last)
			return err
		}
		if err := refresh(w); err != nil {
			return err
		}
		return showOperations(w, l, out)
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func newPause() *cobra.Command {
	return newHold("pause", "paused", "Pause an operation until it is resumed", `The coordinator starts no further steps. Agents finish the steps already assigned to them, and nothing is rolled back.
Other operations on the same groups wait behind the paused one, except short-lived ones.`,
		func(_ fleet.World, r fleet.Request, by string) (fleet.Request, *fleet.SpecRecord, error) {
			r, err := kinds.All().Pause(r, by)
			return r, nil, err
		}, &fleet.Hold{})
}

func newResume() *cobra.Command {
	ask := &fleet.Hold{Resume: true}
	cmd := newHold("resume", "resumed", "Resume a paused or halted operation", `The operation continues from where it stopped, based on the current state of the fleet. With --skip-gate, a rollout
skips that gate from now on. This also works for a rollout that is only waiting for the gate.`,
		func(_ fleet.World, r fleet.Request, _ string) (fleet.Request, *fleet.SpecRecord, error) {
			r, err := rollout.Resume(r, ask.SkipGates)
			return r, nil, err
		}, ask)
	skipGateFlag(cmd, &ask.SkipGates)
	return cmd
}

func newAbort() *cobra.Command {
	return newHold("abort", "aborted", "Cancel an operation that has not changed anything yet", `Cancels the operation and restores the previous spec in Consul. An operation that has started cannot be aborted, because
that would leave a group partly changed. Pause it, or submit another change, which takes over the remaining work.`,
		abort, nil)
}

func abort(w fleet.World, r fleet.Request, by string) (fleet.Request, *fleet.SpecRecord, error) {
	r, spec, err := kinds.All().Abort(w, r, by)
	return r, &spec, err
}

// hold returns a modified operation and, if that changes too, the spec record.
type hold func(w fleet.World, r fleet.Request, by string) (fleet.Request, *fleet.SpecRecord, error)

// newHold returns the pause, resume or abort command. ask is the equivalent submission to the
// coordinator, or nil if the command is admin-only.
func newHold(verb, done, short, long string, change hold, ask *fleet.Hold) *cobra.Command {
	conn := connection{standing: standing{anyGroup: ask != nil}}
	var out output
	cmd := &cobra.Command{
		Use:   verb + " [ID]",
		Short: short,
		Long: long + `

ID is optional if only one operation is in progress.

Exit codes: 0 done · 1 refused · 64 the ID is unknown, or was omitted with several in progress · 6 cannot reach Consul.`,
		Example: fmt.Sprintf("  redfleet operations %s\n  redfleet operations %[1]s 01JG3Z9V7Q8W2N5T4M6R1X0YAB", verb),
		Args:    usage(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := held(cmd, &conn, strings.Join(args, ""), done, change, ask)
			if err != nil {
				return err
			}
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), kinds.All().Entry(r))
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s (%s)\n", done, kinds.All().Words(r), r.ID)
			return err
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.ValidArgsFunction = completeNames(&conn, func(w world, args []string) (ids []cobra.Completion) {
		for _, r := range operation.Open(w.world) {
			if len(args) == 0 {
				ids = append(ids, cobra.CompletionWithDesc(r.ID, kinds.All().InWords(r)))
			}
		}
		return ids
	})
	return cmd
}

// holdTries limits the attempts to change an operation that is advancing concurrently.
const holdTries = 5

// held applies change to an operation and records an event, retrying on conflicts.
func held(cmd *cobra.Command, conn *connection, id, done string, change hold, ask *fleet.Hold) (fleet.Request, error) {
	name, client, err := conn.open()
	if err != nil {
		return fleet.Request{}, err
	}
	defer client.Close()
	for try := 1; ; try++ {
		r, err := holdOnce(cmd.Context(), &editor{conn: conn, name: name, client: client, verb: "operations " + cmd.Name(), warn: cmd.ErrOrStderr()}, id, done, change, ask)
		if !errors.Is(err, consul.ErrConflict) || try == holdTries {
			return r, err
		}
	}
}

func holdOnce(ctx context.Context, e *editor, id, done string, change hold, ask *fleet.Hold) (fleet.Request, error) {
	conn, keys := e.conn, fleet.KeysOf(e.name)
	var entries []consul.Entry
	err := conn.patiently(ctx, func(ctx context.Context) error {
		return conn.orFolder(func() (err error) {
			entries, err = e.client.List(ctx, keys.Prefix(), keys.Open()...)
			e.now = records.WorldOf(e.name, entries, time.Now())
			return err
		}, func() (err error) {
			e.now, err = conn.folders(ctx, e.client, e.name)
			return err
		})
	})
	if err != nil {
		return fleet.Request{}, err
	}
	r, err := pick(e.now, id)
	if v, _ := verbOf(conn.cmd); err != nil && id != "" && conn.filed {
		return r, fmt.Errorf("%s is not an operation of %s; for other operations, %w", id, strings.Join(conn.own, " or "), lacks(*conn.holder, e.name, v, "", nil))
	} else if err != nil {
		return r, err
	}
	next, spec, err := change(e.now, r, who(ctx))
	if err != nil {
		return r, err
	}
	if ask != nil {
		ask.ID = r.ID
	}
	return conn.submit(ctx, e.name, next, fleet.Ask{Hold: ask}, func() error {
		return e.hold(ctx, entries, next, spec, kinds.All().Held(next, done, who(ctx), e.now.Now))
	})
}

// hold writes next and its event, with check-and-set against entries.
func (e *editor) hold(ctx context.Context, entries []consul.Entry, next fleet.Request, spec *fleet.SpecRecord, told fleet.Event) error {
	var ops []consul.Op
	add := func(key string, record any) error {
		b, err := records.Encode(record)
		ops = append(ops, consul.CAS(key, b, indexOf(entries, key)))
		return err
	}
	keys := fleet.KeysOf(e.name)
	err := errors.Join(add(keys.Request(next.ID), next), add(keys.Event(ulid.Make().String()), told))
	if err != nil {
		return err
	}
	if spec == nil || e.now.Spec == nil {
		_, err = e.client.Txn(ctx, ops...)
		return err
	}
	if e.stored, err = records.SpecOf(e.name, entries); err != nil {
		return err
	}
	return e.put(ctx, *spec, ops...)
}

func indexOf(entries []consul.Entry, key string) uint64 {
	for _, e := range entries {
		if e.Key == key {
			return e.Index
		}
	}
	return 0
}

// pick returns the operation with id, or the only open operation if id is empty.
func pick(w fleet.World, id string) (fleet.Request, error) {
	open := operation.Open(w)
	if id != "" {
		for _, r := range w.Requests {
			if strings.EqualFold(r.ID, id) {
				return r, nil
			}
		}
		return fleet.Request{}, usagef("there is no operation %s; redfleet operations lists them", id)
	}
	switch len(open) {
	case 0:
		return fleet.Request{}, errors.New("nothing is under way")
	case 1:
		return open[0], nil
	}
	var lines []string
	for _, r := range open {
		lines = append(lines, r.ID+"  "+kinds.All().InWords(r))
	}
	return fleet.Request{}, usagef("%d operations are in progress; specify an ID:\n  %s", len(open), strings.Join(lines, "\n  "))
}
