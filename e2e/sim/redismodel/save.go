package redismodel

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// saveRetry is how long a server waits after a background save that failed.
const saveRetry = 5 * time.Second

func (s *server) rdbPath() string { return filepath.Join(s.set["dir"], s.set["dbfilename"]) }

// Dump encodes data as the RDB file of a server that never had a replica.
func Dump(data map[string]string) []byte { return rdbFile(data, rdbHead("0")...) }

// rdbHead returns the auxiliary fields that start every RDB file.
func rdbHead(aofBase string, more ...string) []string {
	now := strconv.FormatInt(time.Now().Unix(), 10)
	return append(append([]string{"redis-ver", Version, "redis-bits", "64", "ctime", now, "used-mem", "1000000"}, more...), "aof-base", aofBase)
}

// dump encodes the dataset, with the replication ID and offset if other servers share its history.
func (s *server) dump() []byte {
	var history []string
	if s.link.cached || s.active && (s.master == (fleet.Addr{}) || s.link.full) {
		history = []string{"repl-stream-db", "0", "repl-id", s.replid, "repl-offset", strconv.FormatInt(s.offset, 10)}
	}
	return rdbFile(s.data, rdbHead("0", history...)...)
}

// save implements SAVE and the save on shutdown.
func (s *server) save() error {
	if err := s.p.w.disk.replace(s.rdbPath(), s.dump()); err != nil {
		return err
	}
	s.saved, s.dirty, s.saveFailed = time.Now(), 0, false
	return nil
}

// backgroundSave implements BGSAVE. Unlike with SAVE, a failure blocks writes.
func (s *server) backgroundSave() {
	content, dirty := s.dump(), s.dirty
	s.triedSave = time.Now()
	s.fork(saves, func() {
		if err := s.p.w.disk.replace(s.rdbPath(), content); err != nil {
			s.saveFailed = true
			return
		}
		s.saved, s.dirty, s.saveFailed = time.Now(), s.dirty-dirty, false
	})
}

func (s *server) saveCommand(name string) value {
	switch {
	case s.has(saves), s.has(feeds):
		return fail("ERR Background save already in progress")
	case name == "BGSAVE" && s.child != nil:
		return fail("ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.")
	case name == "BGSAVE":
		s.backgroundSave()
		return status("Background saving started")
	}
	if err := s.save(); err != nil {
		return fail("ERR")
	}
	return ok()
}

// saveCron starts a BGSAVE when a save point is reached.
func (s *server) saveCron() {
	points := strings.Fields(s.set["save"])
	for i := 0; i+1 < len(points) && s.child == nil; i += 2 {
		every, changes := time.Duration(atoi(points[i]))*time.Second, int64(atoi(points[i+1]))
		again := !s.saveFailed || time.Since(s.triedSave) > saveRetry
		if s.dirty >= changes && time.Since(s.saved) > every && again {
			s.backgroundSave()
		}
	}
}

// loadData loads the dataset at startup. With appendonly, the RDB file is ignored (hazard D3) and
// no replication ID is restored.
func (s *server) loadData() error {
	if err := s.readManifest(); err != nil {
		return err
	}
	if s.yes("appendonly") {
		if err := s.loadAOF(); err != nil {
			return err
		}
		return errors.Join(s.openAOF(), s.dropHistory())
	}
	return errors.Join(s.loadRDB(), s.dropHistory())
}

func (s *server) loadRDB() error {
	b, err := s.p.w.disk.read(s.rdbPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("fatal error loading the DB: %w", err)
	}
	if s.data, err = readRDB(b); err != nil {
		return fmt.Errorf("fatal error loading the DB, check server logs: %w", err)
	}
	return s.restoreReplication()
}

// restoreReplication restores the replication ID and offset from the RDB file to allow partial resyncs. A
// master keeps the ID as replid2.
func (s *server) restoreReplication() error {
	aux, err := rdb.ReadAux(s.rdbPath())
	if err != nil || aux.ReplID == "" {
		return err
	}
	if s.master != (fleet.Addr{}) || s.cluster != nil && s.cluster.myself.replica {
		s.replid, s.offset = aux.ReplID, aux.Offset
		s.link.cached = true // it has no backlog until it has synced
		return nil
	}
	s.replid2, s.second, s.offset = aux.ReplID, aux.Offset+1, aux.Offset
	s.openBacklog()
	return nil
}
