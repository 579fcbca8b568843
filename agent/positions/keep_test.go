package positions

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestFilesAreHeldWhileASyncCouldReplaceThem(t *testing.T) {
	const held = "1.2 a@100"
	relinks := func(r *rig) { r.own().LinkUp = true }
	saves := func(r *rig) { r.own().LastSave++ }
	check(t, func(r *rig) string {
		note, _ := r.stored().held()
		return describe(note.Position)
	}, cases[string]{
		"a replica in sync":                {when{replica}, "none"},
		"it has just lost its link":        {when{replica, losesLink, poll}, held},
		"its master is disputed":           {when{replica, disputed, poll, write, poll}, held},
		"it is in sync again":              {when{replica, losesLink, poll, relinks, poll}, "none"},
		"it has stopped since":             {when{replica, losesLink, poll, stops("n1"), poll}, held},
		"its new term is not recorded yet": {when{replica, losesLink, poll, failover(110), partialSync, poll}, held},
		"it has no keys":                   {when{losesKeys, replica, losesLink, poll}, "none"},
		"its files are covered":            {when{replica, covered, losesLink, poll}, "none"},
		"it has not been adopted yet":      {when{adopted, replica, losesLink, poll}, "none"},
		"a master with all replicas":       {when{master}, "none"},
		"a master without them":            {when{master, noReplicas, poll, write, poll}, held},
		"it has saved new files since":     {when{master, noReplicas, poll, write, saves, poll}, "1.2 a@110"},
		"a master after a pause":           {when{master, after(pause)}, held},
		"a replaced master":                {when{master, sentinelNames("n3"), poll}, held},
		"a master whose disk has failed":   {when{master, noReplicas, poll, diskFails, write, poll}, held},
	})
}

func TestDiscardedWritesAreReportedAndKept(t *testing.T) {
	summary := regexp.MustCompile(`\d+ bytes|precaution|does not share`)
	unrelated := func(r *rig) { r.nodes["n3"].answer.History = r.nodes["n3"].answer.History[1:] }
	inexact := func(r *rig) { r.nodes["n3"].answer.History[0].Abandoned = true }
	atRisk := func(r *rig) { r.run(disputed, poll) }
	noAgent := agentStops("n3")
	check(t, func(r *rig) string {
		var got []string
		for _, e := range r.events {
			got = append(got, summary.FindString(e.What))
		}
		if files, _ := filepath.Glob(filepath.Join(r.dir, "kept", "2*", "appendonly.aof")); len(files) > 0 &&
			r.events[0].Why == kept.Advice(filepath.Dir(files[0])) {
			got = append(got, "kept")
		}
		return strings.Join(got, ", ")
	}, cases[string]{
		"the new master has every write":     {when{replica, atRisk, failover(100), fullSync, poll}, ""},
		"it lacks some":                      {when{replica, atRisk, failover(80), fullSync, poll, poll}, "20 bytes, kept"},
		"also those after the hold":          {when{master, atRisk, write, poll, failover(80), fullSync, poll}, "30 bytes, kept"},
		"the server has restarted since":     {when{replica, atRisk, restarts, failover(80), fullSync, poll}, "20 bytes, kept"},
		"no files were held":                 {when{replica, failover(80), fullSync, poll}, "20 bytes"},
		"neither files nor a current record": {when{replica, restarts, failover(80), fullSync, poll}, ""},
		"a partial sync discards nothing":    {when{replica, atRisk, failover(80), partialSync, poll}, ""},
		"an unrelated master":                {when{replica, atRisk, failover(100), unrelated, fullSync, poll}, "does not share, kept"},
		"an inexact comparison":              {when{replica, atRisk, failover(100), inexact, fullSync, poll}, "precaution, kept"},
		"the same without files":             {when{replica, failover(100), inexact, fullSync, poll}, ""},
		"a shard's master, no agent answers": {when{cluster, master, atRisk, failover(80), noAgent, fullSync, poll,
			after(silentAfter)}, "precaution, kept"},
		"the same, and it is promoted again": {when{cluster, master, atRisk, failover(80), noAgent, fullSync, promoted, poll},
			"precaution, kept"},
		"the same, but an agent answers": {when{cluster, master, atRisk, failover(80), fullSync, promoted, poll}, "20 bytes, kept"},
		"a shard's master only restarts": {when{cluster, master, atRisk, restarts, poll}, ""},
		"a shard's replica is promoted":  {when{cluster, replica, atRisk, promoted, poll}, ""},
	})
}

func TestPrecautionsDoNotDisplaceLostWrites(t *testing.T) {
	inexact := func(r *rig) { r.nodes["n3"].answer.History[0].Abandoned = true }
	precautions := func(r *rig) {
		for range 4 {
			errtest.Must(r.t, kept.Hold(r.dir, nil))
			errtest.Value(kept.KeepAsPrecaution(r.dir, time.Now()))
		}
	}
	check(t, func(r *rig) bool {
		first := errtest.Value(filepath.Glob(filepath.Join(r.dir, "kept", "2*")))[0]
		return r.events[0].Why == kept.Advice(first)
	}, cases[bool]{
		"lost writes":  {when{replica, disputed, poll, failover(80), fullSync, poll, precautions, poll}, true},
		"a precaution": {when{replica, disputed, poll, failover(100), inexact, fullSync, poll, precautions, poll}, false},
	})
}

func TestOldKeptFilesAreDeleted(t *testing.T) {
	discarded := func(r *rig) { r.run(replica, disputed, poll, failover(80), fullSync, poll) }
	check(t, func(r *rig) int { return len(errtest.Value(filepath.Glob(filepath.Join(r.dir, "kept", "2*")))) }, cases[int]{
		"after six days":   {when{discarded, after(6 * 24 * time.Hour)}, 1},
		"after eight days": {when{discarded, after(8 * 24 * time.Hour)}, 0},
	})
}
