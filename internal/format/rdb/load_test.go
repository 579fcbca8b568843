package rdb

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestSavedAfterAOF(t *testing.T) {
	t.Parallel()
	s := newServer(t, "appendonly yes\nsave 3600 1\n")
	s.Do("SET", "key", "value")
	s.Stop(syscall.SIGTERM)
	began := inspected(t, s.dir).Aux.Created
	parts, _ := filepath.Glob(filepath.Join(s.dir, "appendonly*", "*"))
	parts = append(parts, filepath.Join(s.dir, "appendonly.aof")) // before Redis 7.0
	for name, tc := range map[string]struct {
		logged, ended time.Duration
		want          bool
	}{
		"the last write came first":   {logged: -time.Second, want: true},
		"a write just after the fork": {logged: -time.Millisecond, ended: time.Minute},
		"a write during the save":     {logged: time.Second, ended: time.Minute},
		"the disk has a slower clock": {logged: -time.Minute, ended: -time.Second},
	} {
		for _, part := range parts {
			_ = os.Chtimes(part, time.Time{}, began.Add(tc.logged))
		}
		errtest.Must(t, os.Chtimes(filepath.Join(s.dir, "dump.rdb"), time.Time{}, began.Add(tc.ended)))
		if got := inspected(t, s.dir).SavedAfterAOF(); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestAppendedSinceSnapshot(t *testing.T) {
	t.Parallel()
	s := newServer(t, "appendonly yes\nsave \"\"\n")
	s.Do("SAVE") // without keys, as after the first sync of a new group
	s.Do("SET", "key", "value")
	s.Stop(syscall.SIGTERM)
	var increments int64 // none before Redis 7.0
	parts, _ := filepath.Glob(filepath.Join(s.dir, "appendonlydir", "*.incr.aof"))
	for _, part := range parts {
		info, err := os.Stat(part)
		errtest.Must(t, err)
		increments += info.Size()
	}
	for saved, want := range map[time.Duration]int64{-time.Hour: increments, time.Hour: 0} {
		errtest.Must(t, os.Chtimes(filepath.Join(s.dir, "dump.rdb"), time.Time{}, time.Now().Add(saved)))
		if got := inspected(t, s.dir).AppendedSinceSnapshot(); got != want {
			t.Errorf("with a snapshot saved %s from now: got %d bytes, want %d", saved, got, want)
		}
	}
}
