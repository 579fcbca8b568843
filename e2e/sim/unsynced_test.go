package sim

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// TestUnsynced checks which fully replicated writes must survive power losses. Writes are
// identified by their age in seconds.
func TestUnsynced(t *testing.T) {
	all := []int{1, 3, 8, 20}
	for name, tc := range map[string]struct {
		do   func(w *World, off func(nodes ...int))
		kept []int
	}{
		"nothing happens":                 {func(*World, func(...int)) {}, all},
		"one server":                      {func(_ *World, off func(...int)) { off(0) }, all},
		"two of three":                    {func(_ *World, off func(...int)) { off(0, 1) }, all},
		"all":                             {func(_ *World, off func(...int)) { off(0, 1, 2) }, []int{3, 8, 20}},
		"one, and all when it is on long": {func(w *World, off func(...int)) { off(2); w.hostOf(w.nodes[2].host).off = false; off(0, 1, 2) }, []int{3, 8, 20}},
		"a disk took nothing": {func(w *World, off func(...int)) {
			w.readOnlySince(0, 5*time.Second, 0)
			off(0)
		}, all},
		"a disk took nothing, and all lose power": {func(w *World, off func(...int)) {
			w.readOnlySince(0, 5*time.Second, 0)
			off(0, 1, 2)
		}, []int{8, 20}},
		"it takes all again, since a moment": {func(w *World, off func(...int)) {
			w.readOnlySince(0, 5*time.Second, time.Second)
			off(0, 1, 2)
		}, []int{8, 20}},
		"it takes all again": {func(w *World, off func(...int)) {
			w.readOnlySince(0, 5*time.Second, 2*time.Second)
			off(0, 1, 2)
		}, []int{3, 8, 20}},
		"two of three, and the third is taken out": {func(w *World, off func(...int)) {
			off(0, 1)
			w.clients.dropNode(w.nodes[2], w.nodes[:2])
		}, []int{3, 8, 20}},
		"one of three, and another is taken out": {func(w *World, off func(...int)) {
			off(0)
			w.clients.dropNode(w.nodes[2], w.nodes[:2])
		}, all},
		"two of three, and the third is a master that crashed": {func(w *World, off func(...int)) {
			w.crashedAs(t, 2, "port 6379\n")
			off(0, 1)
		}, []int{3, 8, 20}},
		"two of three, and the third is a replica that crashed": {func(w *World, off func(...int)) {
			w.crashedAs(t, 2, "replicaof 10.0.0.1 6379\n")
			off(0, 1)
		}, all},
		"one of three, and another is a master that crashed": {func(w *World, off func(...int)) {
			w.crashedAs(t, 2, "port 6379\n")
			off(0)
		}, all},
		"one had lost its data before": {func(w *World, off func(...int)) { w.checker.recordDataLoss(w.nodes[0]); off(0, 1, 2) }, []int{3, 8, 20}},
	} {
		t.Run(name, func(t *testing.T) {
			w := court(t)
			w.hosts, w.clients = map[string]*host{}, &clients{w: w, safe: map[int]*copies{}, stuck: map[string]stuck{}}
			w.systemd = map[string]*systemd{}
			for _, n := range w.nodes {
				w.systemd[n.host] = &systemd{}
			}
			for _, age := range all {
				w.clients.markReplicated(age, w.nodes)
			}
			for age, k := range w.clients.safe {
				k.at = w.now() - time.Duration(age)*time.Second
			}
			tc.do(w, func(nodes ...int) {
				for _, n := range nodes {
					w.hostOf(w.nodes[n].host).off = true
					w.clients.lostPower(w.nodes[n])
				}
			})
			w.expectViolation(t)
			if got := slices.Sorted(maps.Keys(w.clients.safe)); !slices.Equal(got, tc.kept) {
				t.Errorf("still looked for: %v, want %v", got, tc.kept)
			}
		})
	}
}

// crashedAs writes the redis.conf of a node's stopped server.
func (w *World) crashedAs(t *testing.T, node int, conf string) {
	w.nodes[node].dir = t.TempDir()
	dir := w.nodes[node].instanceDir("redis-main-6379")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "redis.conf"), []byte(conf), 0o600)); err != nil {
		t.Error(err)
	}
}

// readOnlySince records a period in which a node's disk rejected writes. Both bounds are ages, and
// an until of 0 means ongoing.
func (w *World) readOnlySince(node int, since, until time.Duration) {
	name := w.nodes[node].name
	w.clients.syncsNothing(name, true)
	if until > 0 {
		w.clients.syncsNothing(name, false)
	}
	s := w.clients.stuck[name]
	s.since = w.now() - since
	if until > 0 {
		s.until = w.now() - until
	}
	w.clients.stuck[name] = s
}
