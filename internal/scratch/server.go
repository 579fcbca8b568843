package scratch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/keycopy"
	"github.com/redfleet/redfleet/internal/rdb"
)

// ErrRefused: the engine did not load the files. Where they are of a newer one, the error is keycopy.ErrNewer instead.
var ErrRefused = errors.New("the files cannot be loaded")

// settings keep the server from changing anything. A replica expires no key, and at port 0 nobody can listen.
const settings = `port 0
unixsocket s
unixsocketperm 700
logfile ""
loglevel warning
save ""
databases 1024
appendonly yes
appendfsync no
auto-aof-rewrite-percentage 0
aof-load-truncated no
replicaof 127.0.0.1 0
crash-memcheck-enabled no
`

const (
	logName   = "log"
	lookEvery = 10 * time.Millisecond
	niceness  = 10
)

// Server is an engine that has loaded a folder.
type Server struct {
	Engine engine.Engine
	// Memory is what the data takes in it, in bytes.
	Memory int64

	folder *Folder
	kill   context.CancelFunc
	ended  chan struct{}
	exit   error
}

// Start returns once the engine has loaded all of the folder, or says why it did not. progress, which may be nil, is told
// the share of the files that is read. The server ends with ctx, and by Stop.
func Start(ctx context.Context, e engine.Engine, f *Folder, progress func(share float64)) (*Server, error) {
	base, increments, err := rdb.Listed(f.manifest())
	if err != nil {
		return nil, err
	}
	head := headOf(base) // a base can be commands too
	if free := freeMemory(); head.UsedMem > free {
		return nil, fmt.Errorf("%w: it took %s of memory where it was written, and here %s can be spared; use a machine with more",
			ErrNoRoom, mib(head.UsedMem), mib(free))
	}
	if e.Version.Major() < 7 {
		if err := f.flatten(base, increments); err != nil {
			return nil, err
		}
	}
	s := &Server{Engine: e, folder: f, ended: make(chan struct{})}
	if err := s.start(ctx); err != nil {
		return nil, err
	}
	if err := s.await(ctx, head, progress); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// At is how it is reached. The way through the open folder is short enough for a socket's name, however long the folder's is.
func (s *Server) At() keycopy.Server {
	return keycopy.Server{Addr: fmt.Sprintf("/proc/self/fd/%d/s", s.folder.held.Fd()), Name: "the scratch server"}
}

// DropFiles removes what it has loaded from the disk, where it lies in clear.
func (s *Server) DropFiles() error {
	names := rdb.DefaultNames()
	return errors.Join(os.RemoveAll(filepath.Join(s.folder.Path, names.AOFDir)), os.RemoveAll(filepath.Join(s.folder.Path, names.AOF)))
}

// Stop ends the server. It has nothing to save.
func (s *Server) Stop() {
	s.kill()
	<-s.ended
}

func (s *Server) start(ctx context.Context) error {
	if err := os.WriteFile(filepath.Join(s.folder.Path, "redis.conf"), []byte(settings), 0o600); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(s.folder.Path, logName))
	if err != nil {
		return err
	}
	defer log.Close()
	ctx, s.kill = context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, s.Engine.Server, "redis.conf")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.folder.Path, []string{"LC_ALL=C"}, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan error)
	go func() {
		defer close(s.ended)
		// The signal comes when the thread that started it ends, so this one is kept until then, and ends with the goroutine.
		runtime.LockOSThread()
		err := cmd.Start()
		if err == nil { // as far as a unit allows it: others get the processor first, and the kernel ends this one first
			_ = unix.Setpriority(unix.PRIO_PGRP, cmd.Process.Pid, niceness)
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("1000"), 0)
		}
		if started <- err; err == nil {
			s.exit = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		s.kill()
		return fmt.Errorf("start %s: %w", s.Engine.Server, err)
	}
	return nil
}

func (s *Server) await(ctx context.Context, head rdb.Aux, progress func(float64)) error {
	for {
		select {
		case <-s.ended:
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return s.refusal(head)
		case <-time.After(lookEvery):
		}
		if freeMemory() < 0 {
			return fmt.Errorf("%w: the memory ran short while it was loaded; use a machine with more", ErrNoRoom)
		}
		info := s.info(ctx)
		if share, err := strconv.ParseFloat(strings.TrimSuffix(info["loading_loaded_perc"], "%"), 64); err == nil && progress != nil {
			progress(min(share/100, 1))
		}
		if info["loading"] != "0" {
			continue
		}
		// The engine goes on after a command of the log that fails, and what is left is not the data.
		if n := info["unexpected_error_replies"]; n != "0" {
			return fmt.Errorf("%w: %s of their commands failed in %s: %s", ErrRefused, n, s.Engine, s.reason())
		}
		used, _ := strconv.ParseInt(info["used_memory"], 10, 64)
		startup, _ := strconv.ParseInt(info["used_memory_startup"], 10, 64)
		s.Memory = max(used-startup, 0)
		return nil
	}
}

// info is empty while the server does not answer.
func (s *Server) info(ctx context.Context) map[string]string {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", s.At().Addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	client := goredis.NewClient(&goredis.Options{
		Dialer:   func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocol: 2, DisableIdentity: true, MaxRetries: -1, PoolSize: 1, ReadTimeout: time.Second,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	defer client.Close()
	all := map[string]string{}
	for line := range strings.Lines(client.Info(ctx).Val()) {
		field, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		all[field] = value
	}
	return all
}

func (s *Server) refusal(head rdb.Aux) error {
	reason := s.reason()
	if strings.Contains(reason, "RDB format version") || head.Valkey && head.Version >= valkeyFormat && strings.Contains(reason, "Bad file format") {
		writer := "redis"
		if head.Valkey {
			writer = "valkey"
		}
		return fmt.Errorf("%w: %s %s wrote it in format %d, which %s cannot read", keycopy.ErrNewer, writer, head.Server, head.Version, s.Engine)
	}
	if strings.Contains(reason, "Out Of Memory") {
		return fmt.Errorf("%w: %s says: %s", ErrNoRoom, s.Engine, reason)
	}
	if reason == "" {
		return fmt.Errorf("%s ended while it loaded the files: %w", s.Engine, s.exit)
	}
	if head.Version != 0 && !head.Complete && strings.Contains(reason, "RDB") {
		return fmt.Errorf("%w: the snapshot is torn, its end is missing; %s says: %s", ErrRefused, s.Engine, reason)
	}
	return fmt.Errorf("%w: %s says: %s", ErrRefused, s.Engine, reason)
}

// valkeyFormat is the first that begins with another word than REDIS.
const valkeyFormat = 80

func (s *Server) reason() string {
	log, _ := os.ReadFile(filepath.Join(s.folder.Path, logName))
	return reason(string(log))
}

// reason is the first warnings of a log but for those of every start, without the engine's advice, which is to cut the file.
func reason(log string) string {
	var said []string
	for line := range strings.Lines(log) {
		_, text, warning := strings.Cut(strings.TrimSpace(line), " # ")
		for _, usual := range []string{"WARNING", "oO0Oo", " version=", "Configuration loaded", "Server initialized", "SYNC", "connect to", "open files", "maximum open"} {
			warning = warning && !strings.Contains(text, usual)
		}
		if warning && len(said) < 2 {
			text, _, _ = strings.Cut(text, ". You can: ")
			text, _, _ = strings.Cut(text, ": make a backup of")
			said = append(said, strings.TrimSuffix(text[:min(len(text), 300)], "."))
		}
	}
	return strings.Join(said, "; ")
}
