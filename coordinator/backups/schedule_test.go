package backups

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// site is a master, a replica and a backup directory.
type site struct {
	Group
	t        *testing.T
	master   *redistest.Proc
	messages []string
}

func newSite(t *testing.T) *site {
	t.Parallel()
	master, first := redistest.Serve(t, t.TempDir(), "pw", "repl-backlog-size 16kb")
	_, second := redistest.Serve(t, t.TempDir(), "pw", "repl-backlog-size 16kb", fmt.Sprintf("replicaof %s %d", first.Host, first.Port))
	s := &site{t: t, master: master}
	servers := shards.Servers{Network: redis.Network{Timeout: waittest.Limit}, Addrs: []fleet.Addr{first, second}, Password: "pw"}
	s.write(1)
	key, err := secret.GenerateKey()
	s.must(err)
	s.Group = Group{Spec: fleet.GroupSpec{Name: "g", Backup: fleet.BackupSpec{To: t.TempDir(), Every: hour, Keep: 1}}, Record: fleet.Group{ID: "first"}, Key: key,
		Servers: func() (shards.Servers, error) { return servers, nil }}
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	errtest.Must(s.t, err)
}

func (s *site) write(kilobytes int) {
	for range kilobytes {
		s.master.Do("SET", "key", strings.Repeat("x", 1<<10))
	}
	s.master.Do("WAIT", 1, 0)
}

// lead runs one leadership term. It ends 300 ms after the record satisfies until, so that any
// further work has time to run.
func (s *site) lead(until func(fleet.Backups) bool) {
	s.t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	log := logrus.New()
	log.SetOutput(s.t.Output())
	schedule := New(Options{Fleet: "f", Config: specfile.BackupConfig{SpoolDir: s.t.TempDir() + "/spool"}, Log: log, Wake: func() {}, Running: &running})
	schedule.Update(ctx, map[string]Group{"g": s.Group})
	waittest.NoError(s.t, waittest.Limit, func() error {
		if record := *schedule.Status("g"); !until(record) {
			return fmt.Errorf("the record stays at %+v", record)
		}
		return nil
	})
	time.Sleep(300 * time.Millisecond)
	s.Record.Backups = schedule.Status("g")
	for _, e := range schedule.Events() {
		s.messages = append(s.messages, e.What)
	}
}

func (s *site) stored() int {
	dir, err := storage.Open(s.t.Context(), s.Spec.Backup.To, storage.Access{})
	s.must(err)
	all, err := backup.Open(dir, "f", "g", s.Key).Backups(s.t.Context())
	s.must(err)
	return len(all)
}

func isProven(b fleet.Backups) bool { return b.Proven != nil }

// TestAnEmptyGroupDoesNotPushOutTheOldOnesBackups covers a group that is recreated after a
// disaster.
func TestAnEmptyGroupDoesNotPushOutTheOldOnesBackups(t *testing.T) {
	s := newSite(t)
	s.lead(isProven)
	s.Record = fleet.Group{ID: "second"}
	s.lead(isProven)
	if s.Record.Backups.Count != 1 || s.stored() != 2 {
		t.Fatalf("the store has %d backups, and the record is %+v", s.stored(), s.Record.Backups)
	}
	s.Record.Backups.Since = time.Now().Add(-predecessorRetention)
	s.lead(func(fleet.Backups) bool { return s.stored() == 1 })
}

func TestScheduleKeepsAnotherFleetsBackups(t *testing.T) {
	s := newSite(t)
	s.FleetID = "production"
	s.lead(isProven)
	other, err := secret.GenerateKey()
	s.must(err)
	for i, key := range []secret.Key{s.Key, other} {
		name := fmt.Sprint("staging", i)
		longAgo := &fleet.Backups{To: s.Spec.Backup.To, Every: hour, Since: time.Now().Add(-2 * predecessorRetention)}
		s.FleetID, s.Key, s.Record, s.messages = name, key, fleet.Group{ID: name, Backups: longAgo}, nil
		s.lead(isProven)
		if s.stored() != 2+i || strings.Count(fmt.Sprint(s.messages), "backups of another fleet or key") != 1 {
			t.Errorf("%s: the store has %d backups, and the events are %q", name, s.stored(), s.messages)
		}
	}
}

func TestADirectoryThatLostItsBackupsIsNoNewStore(t *testing.T) {
	s := newSite(t)
	s.lead(isProven)
	there, away := s.Spec.Backup.To+"/f", t.TempDir()+"/f"
	s.must(os.Rename(there, away))
	s.lead(func(b fleet.Backups) bool { return strings.Contains(b.Error, "mount its disk") })
	s.must(os.Rename(away, there)) // fails if anything was written there
	s.lead(func(b fleet.Backups) bool { return b.Error == "" && b.Count == 1 })
}

func TestAGapGetsANewBase(t *testing.T) {
	s := newSite(t)
	s.Spec.Backup.Log, s.Spec.Backup.Keep = true, 9
	s.lead(func(b fleet.Backups) bool { return isProven(b) && b.Followed })
	s.write(200) // overflow the backlog while there is no leader
	s.lead(func(b fleet.Backups) bool { return b.Count == 2 })
	if s.stored() != 2 || !slices.Equal(s.messages[2:], []string{"the backup log has a gap for group " + s.Spec.Name}) {
		t.Errorf("there are %d backups, and these events: %q", s.stored(), s.messages)
	}
}

// TestTheStoreIsTestedBeforeTheFirstBackup checks the write test while no backup can finish. A
// directory initially blocks the test file.
func TestTheStoreIsTestedBeforeTheFirstBackup(t *testing.T) {
	s := newSite(t)
	s.Servers = func() (shards.Servers, error) { return shards.Servers{}, os.ErrNotExist }
	testFile := s.Spec.Backup.To + "/f/g/write-test"
	s.must(os.MkdirAll(testFile+"/occupied", 0o700))
	s.lead(func(b fleet.Backups) bool { return strings.Contains(b.Error, "cannot write to") && !b.Writable })
	s.must(os.RemoveAll(testFile))
	s.lead(func(b fleet.Backups) bool { return b.Writable && b.Last == nil })
	if _, err := os.Stat(testFile); !os.IsNotExist(err) {
		t.Errorf("the test file was not deleted: %v", err)
	}
}

// TestTheStoreIsTestedBetweenBackups starts from a recorded failure, with which the first failed test write counts.
func TestTheStoreIsTestedBetweenBackups(t *testing.T) {
	s := newSite(t)
	s.lead(isProven)
	testFile := s.Spec.Backup.To + "/f/g/write-test"
	s.must(os.MkdirAll(testFile+"/occupied", 0o700))
	s.Record.Backups.Error = "an earlier failure"
	s.lead(func(b fleet.Backups) bool { return strings.Contains(b.Error, "cannot write to") && b.Count == 1 })
	s.must(os.RemoveAll(testFile))
	s.lead(func(b fleet.Backups) bool { return b.Error == "" })
	if s.stored() != 1 {
		t.Errorf("the store has %d backups", s.stored())
	}
}
