//go:build long

package apps

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	// submitInterval is the pause between two submissions of a producer.
	submitInterval = 100 * time.Millisecond
	// maxBacklog is how many submissions a producer may be ahead of its worker before it slows down.
	maxBacklog = 8
)

// endpoint is where and as whom an application connects. An empty user is the default user.
type endpoint struct{ host, port, user, password, certificates string }

// deployment is one producer and one worker of an application. Both are restarted when they exit, as by a supervisor.
type deployment struct {
	application
	t        *testing.T
	dir      string
	endpoint atomic.Pointer[endpoint]
	// paused stops submissions; submitting is locked during each one.
	paused     atomic.Bool
	submitting sync.Mutex
	// unthrottled makes the producer ignore its backlog.
	unthrottled atomic.Bool
	// exits counts the exits of both processes, except those that restartWorker requested.
	exits      atomic.Int64
	worker     atomic.Pointer[os.Process]
	restarting atomic.Bool
	ledger     ledger
	// baseline is the history up to the end of the previous event.
	baseline snapshot
	// interrupted has the jobs that were unacknowledged at any crash. Celery repeats such a job only when it next
	// reconnects, which is during a later event.
	interrupted []string
	// stuck is set once the test has reported a timeout for this deployment, and no longer waits for it.
	stuck bool
}

// deploy starts an application. It is stopped at the end of the test.
func deploy(t *testing.T, app application, at endpoint) *deployment {
	d := &deployment{application: app, t: t, dir: t.TempDir()}
	d.endpoint.Store(&at)
	var running sync.WaitGroup
	running.Go(func() { d.supervise("worker", d.runWorker) })
	running.Go(func() { d.supervise("producer", d.runProducer) })
	t.Cleanup(running.Wait)
	return d
}

func (d *deployment) path(name string) string { return filepath.Join(d.dir, name) }

func (d *deployment) user() string {
	if user := d.endpoint.Load().user; user != "" {
		return user
	}
	return "default"
}

// supervise runs one of the two processes until the test ends.
func (d *deployment) supervise(role string, run func(*exec.Cmd) error) {
	runtime.LockOSThread() // Pdeathsig is sent when the thread that started the process exits
	ctx := d.t.Context()
	log, err := os.OpenFile(d.path("log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		d.t.Error(err)
		return
	}
	defer log.Close()
	for {
		err := run(d.newCommand(ctx, role, log))
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(log, "the %s exited: %v\n", role, err)
		if role != "worker" || !d.restarting.Swap(false) {
			d.exits.Add(1)
			time.Sleep(time.Second)
		}
	}
}

func (d *deployment) newCommand(ctx context.Context, role string, log *os.File) *exec.Cmd {
	args := slices.Concat(d.command[1:], []string{role})
	cmd := exec.CommandContext(ctx, d.command[0], args...)
	at := d.endpoint.Load()
	queue := d.name
	if at.user == defaultUser || at.user == initUser {
		queue = d.user() + "-" + d.name // the named user's deployment may share the server
	}
	cmd.Dir, cmd.Stderr = d.dir, log
	cmd.Env = append(os.Environ(), "REDIS_HOST="+at.host, "REDIS_PORT="+at.port, "REDIS_USER="+at.user,
		"REDIS_PASSWORD="+at.password, "REDIS_TLS="+at.certificates, "QUEUE="+queue)
	// Celery and RQ fork, so the whole process group is killed.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (d *deployment) runWorker(cmd *exec.Cmd) error {
	cmd.Stdout = cmd.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	d.worker.Store(cmd.Process)
	return cmd.Wait()
}

// restartWorker asks the worker to finish its job and exit. Its successor uses the current endpoint.
func (d *deployment) restartWorker() {
	d.restarting.Store(true)
	errtest.Must(d.t, d.worker.Load().Signal(syscall.SIGTERM))
}

func (d *deployment) runProducer(cmd *exec.Cmd) error {
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for replies := bufio.NewScanner(output); d.t.Context().Err() == nil && d.submit(input, replies); {
		time.Sleep(submitInterval)
		// The wait is limited because a lost job never runs.
		_ = waittest.Poll(d.t.Context(), 2*time.Second, func() error {
			return fleettest.Expect(d.unthrottled.Load() || d.backlog() < maxBacklog, "the backlog is full")
		})
	}
	return cmd.Wait()
}

// submit makes one submission unless the producer is paused. It returns false if the producer has exited.
func (d *deployment) submit(input io.Writer, replies *bufio.Scanner) bool {
	d.submitting.Lock()
	defer d.submitting.Unlock()
	if d.paused.Load() {
		return true
	}
	fmt.Fprintln(input, d.ledger.begin())
	if !replies.Scan() {
		d.ledger.finish("the producer exited")
		return false
	}
	d.ledger.finish(replies.Text())
	return true
}

// idle reports whether no submission is in progress.
func (d *deployment) idle() bool {
	if !d.submitting.TryLock() {
		return false
	}
	d.submitting.Unlock()
	return true
}

// logTail returns the end of the output of both processes.
func (d *deployment) logTail() []byte {
	log, _ := os.ReadFile(d.path("log"))
	return log[max(0, len(log)-1500):]
}
