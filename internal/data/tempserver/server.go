package tempserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/text"
)

// ErrRefused means the engine rejected the files. A newer format yields keycopy.ErrNewer instead.
var ErrRefused = errors.New("the files cannot be loaded")

// ErrUnsupported is the ErrRefused of an engine that lacks a module or command which the files need.
var ErrUnsupported = fmt.Errorf("%w", ErrRefused)

// settings keep the data unchanged: a replica expires no keys, and a master on port 0 cannot exist.
const settings = `port 0
unixsocket s
unixsocketperm 700
logfile ""
loglevel warning
save ""
databases 1024
appendfsync no
auto-aof-rewrite-percentage 0
aof-load-truncated no
replicaof 127.0.0.1 0
repl-backlog-size 16kb
repl-timeout 86400
client-query-buffer-limit 1024gb
crash-memcheck-enabled no
`

const (
	logName = "log"
	// snapshotDir is the append-only directory that the engine loads. It lists only the snapshot.
	snapshotDir  = "snapshot-only"
	pollInterval = 10 * time.Millisecond
	niceness     = 10
)

// Server is a temporary server that has loaded a Dir.
type Server struct {
	Engine engine.Engine
	// Memory is the data's memory use in bytes.
	Memory int64

	dir     *Dir
	head    rdb.Aux
	process *engine.Process
	// excused counts the harmless failures in the log, which has no others before the offset excusedUpTo.
	excused, excusedUpTo int64
}

// Start starts a server and waits until it has loaded d. progress, if not nil, receives the
// fraction read. The server runs until ctx is done or Stop is called.
func Start(ctx context.Context, e engine.Engine, d *Dir, progress func(share float64)) (*Server, error) {
	base, increments, err := rdb.Listed(d.manifest())
	if err != nil {
		return nil, err
	}
	s, err := startFrom(ctx, e, d, Files{Base: base, Increments: increments}, progress)
	if err != nil {
		return nil, err
	}
	if err := d.checkLogsUnchanged(increments); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// startFrom is like Start for files that need not be in d.
func startFrom(ctx context.Context, e engine.Engine, d *Dir, files Files, progress func(share float64)) (*Server, error) {
	base, increments := files.Base, files.Increments
	head := headOf(base) // a base can be commands too
	if free := freeMemory(os.DirFS("/")); head.UsedMem > free {
		return nil, fmt.Errorf("%w: it used %s of memory on the source server, and %s is available here; use a host with more memory",
			ErrNoSpace, text.Bytes(head.UsedMem), text.Bytes(max(free, 0)))
	}
	if base != "" && !isSnapshot(base) {
		base, increments = "", append([]string{base}, increments...)
	}
	s := &Server{Engine: e, dir: d, head: head}
	config, err := s.stageSnapshot(base)
	if err != nil {
		return nil, err
	}
	if err := s.start(ctx, settings+config); err != nil {
		return nil, err
	}
	if err := s.load(ctx, base, increments, progress); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// isSnapshot distinguishes an RDB file, which may be followed by commands, from a file that has only commands.
func isSnapshot(path string) bool {
	var first [1]byte
	err := withFile(path, func(in io.Reader) error {
		_, err := in.Read(first[:])
		return err
	})
	return err == nil && first[0] != '*' && first[0] != '#'
}

// stageSnapshot puts the snapshot, if there is one, where the engine loads it at startup, and returns the settings for that.
func (s *Server) stageSnapshot(path string) (config string, err error) {
	switch {
	case path == "":
		return "", nil
	case s.Engine.Version.Major() < 7:
		return "appendonly yes\n", s.dir.copyAsAOF(path)
	}
	dir, name := filepath.Join(s.dir.Path, snapshotDir), filepath.Base(path)
	manifest := fmt.Appendf(nil, "file %q seq 1 type b\n", name)
	return "appendonly yes\nappendfilename scratch\nappenddirname " + snapshotDir + "\n", errors.Join(
		os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.Symlink(path, filepath.Join(dir, name)),
		os.WriteFile(filepath.Join(dir, "scratch.manifest"), manifest, 0o600))
}

// Address returns the server's address. Going through the directory's descriptor keeps it within the
// socket path limit.
func (s *Server) Address() keycopy.Server {
	return keycopy.Server{Addr: osdep.ShortPath(s.dir.handle) + "/s", Name: "the scratch server"}
}

// DropFiles deletes the loaded plaintext files.
func (s *Server) DropFiles() error {
	names := rdb.DefaultNames()
	return errors.Join(os.RemoveAll(filepath.Join(s.dir.Path, names.AOFDir)), os.RemoveAll(filepath.Join(s.dir.Path, names.AOF)))
}

// Stop kills the server without saving.
func (s *Server) Stop() { s.process.Kill() }

func (s *Server) start(ctx context.Context, config string) error {
	log, err := os.Create(filepath.Join(s.dir.Path, logName))
	if err != nil {
		return err
	}
	defer log.Close()
	if s.process, err = engine.StartProcess(ctx, s.Engine, s.dir.Path, config, log); err != nil {
		return err
	}
	// Best effort: low CPU priority, and first for the OOM killer.
	_ = unix.Setpriority(unix.PRIO_PGRP, s.process.PID, niceness)
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", s.process.PID), []byte("1000"), 0)
	return nil
}

// load waits until the server has loaded the snapshot, and then replays the files of commands.
func (s *Server) load(ctx context.Context, snapshot string, logs []string, progress func(float64)) error {
	snapshotSize, logSize := totalSize(snapshot), totalSize(logs...)
	report := func(bytes float64) {
		if progress != nil {
			progress(min(bytes/float64(max(snapshotSize+logSize, 1)), 1))
		}
	}
	err := s.poll(ctx, func(info map[string]string) (bool, error) {
		if percent, err := strconv.ParseFloat(strings.TrimSuffix(info["loading_loaded_perc"], "%"), 64); err == nil {
			report(percent / 100 * float64(snapshotSize))
		}
		return info["loading"] == "0", nil
	})
	if err != nil || logSize == 0 {
		return err
	}
	return s.replay(ctx, logs, func(read int64) { report(float64(snapshotSize + read)) })
}

func totalSize(paths ...string) (size int64) {
	for _, path := range paths {
		if stat, err := os.Stat(path); err == nil {
			size += stat.Size()
		}
	}
	return size
}

// poll passes the server's INFO to done until that returns true or an error. It fails if the server exits, memory runs
// short or a replayed command fails.
func (s *Server) poll(ctx context.Context, done func(info map[string]string) (bool, error)) error {
	for {
		select {
		case <-s.process.Exited:
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return s.loadError(s.head)
		case <-time.After(pollInterval):
		}
		if freeMemory(os.DirFS("/")) < 0 {
			return fmt.Errorf("%w: memory ran low while loading it; use a host with more memory", ErrNoSpace)
		}
		info := s.info(ctx)
		if info["loading"] == "" {
			continue
		}
		// The engine continues after a replayed command fails, leaving wrong data.
		if failed, _ := strconv.ParseInt(info["unexpected_error_replies"], 10, 64); !s.excuse(failed) {
			reason := s.failureReason()
			return fmt.Errorf("%w: %d of their commands failed in %s: %s",
				refusalClass(reason), failed-s.excused, s.Engine, reason)
		}
		used, _ := strconv.ParseInt(info["used_memory"], 10, 64)
		startup, _ := strconv.ParseInt(info["used_memory_startup"], 10, 64)
		s.Memory = max(used-startup, 0)
		if finished, err := done(info); finished || err != nil {
			return err
		}
	}
}

// info returns the INFO fields, or none if the server does not respond.
func (s *Server) info(ctx context.Context) map[string]string {
	var reply string
	_ = s.withClient(ctx, time.Second, func(client *goredis.Client) error {
		reply = client.Info(ctx).Val()
		return nil
	})
	return redis.ParseInfo(reply)
}

func (s *Server) withClient(ctx context.Context, timeout time.Duration, use func(*goredis.Client) error) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", s.Address().Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	client := engine.NewClient(&goredis.Options{
		Dialer:      func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		ReadTimeout: timeout,
	})
	defer client.Close()
	return use(client)
}

func (s *Server) loadError(head rdb.Aux) error {
	reason := s.failureReason()
	if strings.Contains(reason, "RDB format version") || head.Foreign() && strings.Contains(reason, "Bad file format") {
		writer := "redis"
		if head.Valkey {
			writer = "valkey"
		}
		return fmt.Errorf("%w: %s %s wrote it in format %d, which %s cannot read", keycopy.ErrNewer, writer, head.Server, head.Version, s.Engine)
	}
	if strings.Contains(reason, "Out Of Memory") {
		return fmt.Errorf("%w: %s reported: %s", ErrNoSpace, s.Engine, reason)
	}
	if reason == "" {
		return fmt.Errorf("%s exited while loading the files: %w", s.Engine, s.process.Err)
	}
	if head.Version != 0 && !head.Complete && strings.Contains(reason, "RDB") {
		return fmt.Errorf("%w: the snapshot is truncated; %s reported: %s", refusalClass(reason), s.Engine, reason)
	}
	return fmt.Errorf("%w: %s reported: %s", refusalClass(reason), s.Engine, reason)
}

// refusalClass classifies the engine's reason for rejecting the files.
func refusalClass(reason string) error {
	if strings.Contains(reason, "module") || strings.Contains(strings.ToLower(reason), "unknown command") {
		return ErrUnsupported
	}
	return ErrRefused
}

func (s *Server) failureReason() string {
	var log []byte
	s.withNewLog(func(in io.Reader) { log, _ = io.ReadAll(in) })
	return firstWarnings(string(log))
}

// firstWarnings returns a log's first non-routine warnings, without the engine's advice to truncate the
// file.
func firstWarnings(log string) string {
	var warnings []string
	for line := range strings.Lines(log) {
		_, text, warning := strings.Cut(strings.TrimSpace(line), " # ")
		for _, usual := range []string{"WARNING", "oO0Oo", " version=", "Configuration loaded", "Server initialized", "SYNC", "connect to", "open files", "maximum open",
			"Connection with", "replication ID", "Done loading", "Latest backlog"} {
			warning = warning && !strings.Contains(text, usual)
		}
		if warning && len(warnings) < 2 {
			if _, failure, is := strings.Cut(text, " is sending an error to its "); is {
				_, text, _ = strings.Cut(failure, ": ")
				text, _, _ = strings.Cut(strings.Replace(text, "'unknown command", "Unknown command", 1), ", with args")
			}
			text, _, _ = strings.Cut(text, ". You can: ")
			text, _, _ = strings.Cut(text, ": make a backup of")
			warnings = append(warnings, strings.TrimSuffix(text[:min(len(text), 300)], "."))
		}
	}
	return strings.Join(warnings, "; ")
}

// Save writes the server's data as an RDB file in the format of its engine, or finishes its directory's Extract with it.
func (s *Server) Save(ctx context.Context, to io.Writer) error {
	return s.withSnapshot(ctx, func(path string) error {
		return withFile(path, func(in io.Reader) error {
			if s.dir.Extract != nil {
				return s.dir.Extract.Finish(in, totalSize(path))
			}
			_, err := io.Copy(to, in)
			return err
		})
	})
}

// ReadSnapshot passes a snapshot of the server's data to read, if the disk has space for it.
func (s *Server) ReadSnapshot(ctx context.Context, read func(io.Reader) error) error {
	if err := s.dir.Fits(s.Memory); err != nil {
		return err
	}
	return s.withSnapshot(ctx, func(path string) error { return withFile(path, read) })
}

// SplitInto puts a snapshot of the server's data into an empty directory, and calls Split on that.
func (s *Server) SplitInto(ctx context.Context, d *Dir) error {
	if err := s.dir.Fits(s.Memory); err != nil {
		return err
	}
	return s.withSnapshot(ctx, func(path string) error {
		err := d.Put(Files{Base: path}, time.Time{})
		if err == nil {
			err = d.Split(ctx)
		}
		d.HoldsSnapshot = true // the file is deleted, but stays open
		return err
	})
}

// withSnapshot saves the server's data in a file that exists while use runs.
func (s *Server) withSnapshot(ctx context.Context, use func(path string) error) error {
	const noTimeout = -1 // the server is killed when ctx ends
	err := s.withClient(ctx, noTimeout, func(client *goredis.Client) error { return client.Save(ctx).Err() })
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return fmt.Errorf("%s cannot write a snapshot (%w; %s); check the free space in %s, or set TMPDIR",
			s.Engine, err, s.failureReason(), filepath.Dir(s.dir.Path))
	}
	path := filepath.Join(s.dir.Path, rdb.DefaultNames().RDB)
	return errors.Join(use(path), os.Remove(path))
}
