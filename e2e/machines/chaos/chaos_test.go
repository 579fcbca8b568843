//go:build e2e

package chaos

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view/viewtest"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
)

// TestChaos injects FAULTS faults (default 12) scheduled from SEED (default 1), or the kinds listed
// in KINDS.
func TestChaos(t *testing.T) {
	seed, count := uint64(machinetest.EnvNumber(t, "SEED", 1)), machinetest.EnvNumber(t, "FAULTS", 12)
	list := schedule(rand.New(rand.NewPCG(seed, seed)), kindsOf(t), count)
	if names := os.Getenv("KINDS"); names != "" {
		var err error
		if list, err = named(names, kindsOf(t)); err != nil {
			t.Fatal(err)
		}
	}
	faults(t, seed, "chaos", list)
}

// figures formats a run's totals. lost_planned counts losses that no claim allows, dual_master_ms
// is the longest time with two masters, and cut_bounded_ms is the longest that an isolated master
// with a claimed bound accepted writes.
func figures(base string, seed uint64, h history.History, r history.Result, took time.Duration) string {
	var cut time.Duration
	for _, k := range r.Kinds() {
		for _, g := range h.Groups {
			if held := k.Groups[g.Name]; held.Claim.Isolated != history.Unclaimed {
				cut = max(cut, held.Found.Isolated)
			}
		}
	}
	return fmt.Sprintf("%s faults=%d acked=%d lost=%d lost_planned=%d lost_waited=%d dual_master_ms=%d cut_bounded_ms=%d unasked_restarts=%d %s violations=%d seed=%d took_s=%.0f",
		base, len(h.Faults), r.Total.Acknowledged, r.Total.Lost, r.LostAgainstClaim(), r.Total.LostWaited, r.Total.Dual.Milliseconds(),
		cut.Milliseconds(), r.Total.Unasked, proxyFigures(r), len(r.Violations), seed, took.Seconds())
}

// history stops recording and returns the history.
func (r *run) history(title string) history.History {
	h := history.History{Title: title, Faults: r.faults, Units: r.units}
	for _, n := range r.Nodes {
		h.Nodes = append(h.Nodes, n.Name)
	}
	for _, g := range r.groups {
		h.Groups = append(h.Groups, g.recorder.Stop())
	}
	h.Length = r.now()
	return h
}

// write saves the tables, history and timeline in the results directory.
func (r *run) write(base, figures string, h history.History, result history.Result) {
	dir := r.results()
	for name, write := range map[string]func(*bufio.Writer) error{
		base + ".json": func(w *bufio.Writer) error {
			return json.NewEncoder(w).Encode(struct {
				History history.History `json:"history"`
				Result  history.Result  `json:"result"`
			}{h, result})
		},
		base + ".svg": func(w *bufio.Writer) error { return history.SVG(w, h, result) },
		base + ".txt": func(w *bufio.Writer) error { return tables(w, figures, result) },
	} {
		if err := writeFile(filepath.Join(dir, name), write); err != nil {
			r.t.Error(err)
		}
	}
	fmt.Println()
	if err := tables(os.Stdout, figures, result); err != nil {
		r.t.Error(err)
	}
}

func tables(w io.Writer, figures string, result history.Result) error {
	if err := viewtest.HistoryKinds(w, result); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if err := view.History(w, result, view.Style{Width: 200}); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, figures)
	return err
}

// results returns the directory for a run's output.
func (r *run) results() string { return cmp.Or(os.Getenv("CHAOS_DIR"), r.t.TempDir()) }

// journals saves each running node's journal in the results directory.
func (r *run) journals(ctx context.Context, base string) {
	for _, n := range r.Nodes {
		if !n.On() {
			continue
		}
		text, err := machinetest.Output(ctx, n, "journalctl", "--output=short-precise", "--no-pager")
		if err == nil {
			err = os.WriteFile(filepath.Join(r.results(), base+"."+n.Name+".journal"), []byte(text), 0o600)
		}
		if err != nil {
			r.t.Error(err)
		}
	}
}

func writeFile(path string, write func(*bufio.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	b := bufio.NewWriter(f)
	if err := write(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return err
	}
	return f.Close()
}
