package redismodel

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
)

// aof is the append-only file (aof.c of Redis 7.0).
type aof struct {
	state aofState
	// files is what a restart would load. After the AOF is enabled, also following a full sync, it
	// names the old files until the first rewrite completes.
	files manifest
	// file is the path being appended to, if any.
	file string
	// size is aof_current_size: the size of the files when they were last loaded or rewritten, plus what was appended since.
	// It omits the base that a first start creates.
	size int64
	// selected is true once file contains a SELECT.
	selected bool
	// pending holds failed writes, which are retried every second.
	pending string
	failed  bool
	reason  string
	// scheduled is true if a rewrite is waiting for another child.
	scheduled bool
}

type aofState int

const (
	aofOff aofState = iota
	// aofWaits means that the first rewrite is pending. Meanwhile, writes go to a file outside the
	// manifest.
	aofWaits
	aofOn
)

const tempIncrement = "temp-appendonly.aof.incr"

// startAOF enables the AOF at run time, on CONFIG SET and after a full sync.
func (s *server) startAOF() error {
	s.aof.state, s.aof.failed = aofWaits, false
	s.kill(rewrites) // a running rewrite would miss new writes
	if s.child != nil {
		s.aof.scheduled = true
		return nil
	}
	err := s.rewriteAOF()
	if err != nil {
		s.aof.state = aofOff
	}
	return err
}

// stopAOF disables the AOF. The files remain, and a restart can load them.
func (s *server) stopAOF() {
	if s.aof.state == aofOff {
		return
	}
	s.aof.flush(s)
	s.p.w.disk.sync(s.aof.file)
	s.kill(rewrites)
	s.aof = aof{files: s.aof.files, size: s.aof.size}
}

// rewriteAOF starts writing a new base in the background and opens a new incremental file.
func (s *server) rewriteAOF() error {
	a, d := &s.aof, &s.p.w.disk
	if err := d.makeDir(s.aofDir()); err != nil {
		return err
	}
	a.flush(s)
	next := a.file
	switch a.state {
	case aofWaits:
		next = s.aofPath(tempIncrement)
		if err := d.create(next); err != nil {
			return err
		}
	case aofOn:
		m := a.files
		added := s.newPart(m.last(), "incr.aof")
		m.incr = append(slices.Clone(m.incr), added)
		next = s.aofPath(added.name)
		if err := errors.Join(d.create(next), s.writeManifest(m)); err != nil {
			return err
		}
	}
	d.sync(a.file) // Redis syncs it in the background on close
	a.file, a.selected, a.scheduled = next, false, false
	s.stats.rewrites++
	content := rdbFile(s.data, rdbHead("1")...)
	s.fork(rewrites, func() {
		if err := s.rewritten(content); err != nil {
			s.p.w.trace(s.p.name, "AOF: %v", err)
			if a.state == aofWaits { // retry
				d.remove(a.file)
				a.file, a.pending, a.scheduled = "", "", true
			}
		}
	})
	return nil
}

// rewritten replaces the old files with the new base and the current incremental file.
func (s *server) rewritten(content []byte) error {
	a, d := &s.aof, &s.p.w.disk
	m := manifest{base: s.newPart(a.files.base, "base.rdb")}
	if err := d.replace(s.aofPath(m.base.name), content); err != nil {
		return err
	}
	switch a.state {
	case aofWaits:
		m.incr = []part{s.newPart(a.files.last(), "incr.aof")}
		if err := d.rename(a.file, s.aofPath(m.incr[0].name)); err != nil {
			return err
		}
	case aofOn:
		m.incr = []part{a.files.last()}
	}
	before := a.files
	if err := s.writeManifest(m); err != nil {
		d.remove(s.aofPath(m.base.name))
		return err
	}
	if a.state != aofOff {
		a.state, a.file = aofOn, s.aofPath(m.last().name)
	}
	a.size = s.aofSize()
	for _, p := range before.parts() {
		if !slices.Contains(m.incr, p) {
			d.remove(s.aofPath(p.name))
		}
	}
	return nil
}

func (s *server) rewriteScheduled() {
	if s.aof.scheduled && s.child == nil {
		if err := s.rewriteAOF(); err != nil {
			s.p.w.trace(s.p.name, "AOF: %v", err)
			s.p.after(cronPeriod, s.rewriteScheduled)
		}
	}
}

func (s *server) rewriteCommand() value {
	switch {
	case s.has(rewrites):
		return fail("ERR Background append only file rewriting already in progress")
	case s.child != nil:
		s.aof.scheduled = true
		return status("Background append only file rewriting scheduled")
	}
	if err := s.rewriteAOF(); err != nil {
		return fail("ERR Can't execute an AOF background rewriting. Please check the server logs for more information.")
	}
	return status("Background append only file rewriting started")
}

// write appends a command before the reply is sent. It does nothing until the first rewrite has
// started, since there is no file yet.
func (a *aof) write(s *server, args []string) {
	if a.state == aofOff || a.state == aofWaits && !s.has(rewrites) {
		return
	}
	if !a.selected {
		a.selected = true
		a.pending += wire("SELECT", "0")
	}
	a.pending += wire(args...)
	a.flush(s)
}

func (a *aof) flush(s *server) {
	if a.file == "" || a.pending == "" {
		return
	}
	if err := s.p.w.disk.add(s.p, a.file, a.pending); err != nil {
		a.failed, a.reason = true, reason(err)
		return
	}
	a.size += int64(len(a.pending))
	a.pending, a.failed = "", false
	if s.set["appendfsync"] == "always" {
		s.p.w.disk.sync(a.file)
	}
}

// cron retries failed writes and implements appendfsync everysec.
func (a *aof) cron(s *server) {
	a.flush(s)
	if s.set["appendfsync"] == "everysec" {
		s.p.w.disk.sync(a.file)
	}
}

// loadAOF loads the files in the manifest or, if there are none, a Redis 6 single-file AOF.
func (s *server) loadAOF() error {
	s.aof.state = aofOn
	if len(s.aof.files.parts()) == 0 {
		if err := s.takeOverAOF(); err != nil {
			return err
		}
	}
	parts := s.aof.files.parts()
	for i, p := range parts {
		if err := s.loadPart(s.aofPath(p.name), i == len(parts)-1); err != nil {
			return err
		}
	}
	s.aof.size = s.aofSize() // the replayed commands count as changes since the last save
	return nil
}

// takeOverAOF adopts a single-file AOF as the base.
func (s *server) takeOverAOF() error {
	name := s.set["appendfilename"]
	old := filepath.Join(s.set["dir"], name)
	if _, err := os.Stat(old); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(s.p.w.disk.makeDir(s.aofDir()), s.writeManifest(manifest{base: part{name, 1}}), s.p.w.disk.rename(old, s.aofPath(name)))
}

// loadPart loads a file of RDB data or commands. Only the last file may be truncated.
func (s *server) loadPart(path string, last bool) error {
	b, err := s.p.w.disk.read(path)
	if err != nil {
		return fmt.Errorf("the AOF's manifest names a file that cannot be read: %w", err)
	}
	good, err := s.replay(b)
	switch {
	case err != nil, good == len(b):
		return err
	case !last:
		return fmt.Errorf("fatal error: the truncated file is not the last file: %s", path)
	}
	return errors.Join(os.Truncate(path, int64(good)), stamp(path))
}

// replay applies a file's contents and returns the length of its valid prefix.
func (s *server) replay(b []byte) (good int, err error) {
	if bytes.HasPrefix(b, []byte("REDIS")) {
		data, err := readRDB(b)
		maps.Copy(s.data, data)
		return len(b), err
	}
	source := strings.NewReader(string(b))
	r := bufio.NewReader(source)
	for {
		v, err := readValue(r)
		if err != nil {
			return good, nil
		}
		good = len(b) - source.Len() - r.Buffered()
		s.apply(v.args())
	}
}

// openAOF creates any missing AOF files at startup and opens the last incremental file.
func (s *server) openAOF() error {
	d, m := &s.p.w.disk, s.aof.files
	if err := d.makeDir(s.aofDir()); err != nil {
		return err
	}
	if len(m.parts()) == 0 {
		m.base = s.newPart(part{}, "base.rdb")
		if err := d.replace(s.aofPath(m.base.name), rdbFile(s.data, rdbHead("1")...)); err != nil {
			return err
		}
	}
	if len(m.incr) == 0 {
		m.incr = []part{s.newPart(part{}, "incr.aof")}
		if err := errors.Join(d.create(s.aofPath(m.last().name)), s.writeManifest(m)); err != nil {
			return err
		}
	}
	s.aof.file = s.aofPath(m.last().name)
	return d.writable(s.aof.file)
}

// diskError returns the MISCONF error if a persistence failure blocks writes, or "".
func (s *server) diskError() string {
	switch {
	case s.yes("stop-writes-on-bgsave-error") && s.saveFailed && s.set["save"] != "":
		return "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may modify the data set are disabled, because this instance is configured to report errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."
	case s.aof.state != aofOff && s.aof.failed:
		return "MISCONF Errors writing to the AOF file: " + s.aof.reason
	}
	return ""
}

// panics aborts a replica that cannot persist a replicated write, and reports whether it did.
func (s *server) panics(args []string) bool {
	if s.master == (fleet.Addr{}) || !isData(args[0]) || s.yes("replica-ignore-disk-write-errors") || s.diskError() == "" {
		return false
	}
	s.p.end(Exit{Signal: syscall.SIGABRT, Reason: "Replica was unable to write command to disk."})
	return true
}
