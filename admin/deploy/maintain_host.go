package deploy

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/maintain"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

//go:embed maintain.sh
var maintainScript string

const (
	// heartbeatInterval is how often a lock is renewed. maintain.sh releases it after a minute of silence.
	heartbeatInterval = 5 * time.Second
	// stepTimeout limits a step of maintain.sh, so that a host that has gone down silently is noticed.
	stepTimeout = 30 * time.Second
	maintainDir = "/var/lib/redfleet-maintain"
	commandUnit = "redfleet-maintain"
)

// errBusy means that another run holds a host's lock.
var errBusy = errors.New("another redfleet maintain is running")

// maintainedHost is a host whose connection holds the lock of maintain. A run locks every host, so that the lock
// survives the reboot of any one, needs no Consul, and ends with the process.
type maintainedHost struct {
	*host
	// locked is done once the lock is lost. It is nil without a lock.
	locked context.Context //nolint:containedctx // lives as long as the lock
	unlock context.CancelFunc
}

func (h *maintainedHost) holdsLock() bool { return h.locked != nil && h.locked.Err() == nil }

// disconnect also releases the lock.
func (h *maintainedHost) disconnect() {
	if h.unlock != nil {
		h.unlock()
	}
	if h.consul != nil {
		h.consul.Close()
	}
	if h.ssh != nil {
		_ = h.ssh.Close()
	}
	h.ssh, h.consul = nil, nil
}

// streamMaintain is like stream, for a step of maintain.sh.
func (h *host) streamMaintain(ctx context.Context, input io.Reader, out io.Writer, step string, args ...string) error {
	command := "redfleet-maintain " + step
	for _, arg := range args {
		command += " " + shellQuote(arg)
	}
	return h.execute(ctx, fmt.Sprintf(`eval "$(dd bs=1 count=%d 2>/dev/null)"`, len(maintainScript)), command,
		io.MultiReader(strings.NewReader(maintainScript), input), out)
}

// do runs a step of maintain.sh and returns its output.
func (h *maintainedHost) do(ctx context.Context, input, step string, args ...string) (string, error) {
	if h.ssh == nil {
		return "", admin.WithCode(admin.ExitUnreachable, errors.New("the host is not connected"))
	}
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var out bytes.Buffer
	err := h.streamMaintain(limited, strings.NewReader(input), &out, step, args...)
	if ctx.Err() == nil && limited.Err() != nil {
		err = admin.WithCode(admin.ExitUnreachable, fmt.Errorf("the host did not respond within %s", stepTimeout))
	}
	return afterLogin(out.String()), err
}

// heartbeat is the input of the step that holds a lock.
type heartbeat struct{ done <-chan struct{} }

func (b heartbeat) Read(p []byte) (int, error) {
	select {
	case <-b.done:
		return 0, io.EOF
	case <-time.After(heartbeatInterval):
		return copy(p, "."), nil
	}
}

// lock takes the host's lock, and holds it until disconnect, also after an interrupt.
func (h *maintainedHost) lock(ctx context.Context, holder string) error {
	locked, unlock := context.WithCancel(context.WithoutCancel(ctx))
	connection := &host{ssh: h.ssh, sudo: h.sudo, sudoInput: h.sudoInput}
	replies, out := io.Pipe()
	defer func() { _ = replies.Close() }()
	go func() {
		defer unlock()
		_ = out.CloseWithError(connection.streamMaintain(locked, heartbeat{locked.Done()}, out, "lock", holder))
	}()
	defer time.AfterFunc(stepTimeout, unlock).Stop()
	lines := bufio.NewScanner(replies)
	for lines.Scan() {
		switch reply, other, _ := strings.Cut(lines.Text(), " "); reply {
		case "locked":
			h.locked, h.unlock = locked, unlock
			return nil
		case "busy":
			unlock()
			return admin.WithCode(admin.ExitLocked, fmt.Errorf("%w (%s)", errBusy, other))
		}
	}
	return fmt.Errorf("cannot lock the host: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

// hostState is the output of the state step.
type hostState struct {
	maintain.Host
	// stopped lists the units that should be running, but are not.
	stopped []string
}

func parseHostState(text string) (s hostState) {
	for line := range strings.Lines(text) {
		switch kind, value, _ := strings.Cut(strings.TrimSpace(line), " "); kind {
		case "running":
			s.Running = true
		case "shutdown":
			s.ShuttingDown = true
		case "boot":
			s.BootID = value
		case "attempt":
			s.Attempt, s.StartedIn, _ = strings.Cut(value, " ")
		case "status":
			if status, err := strconv.Atoi(value); err == nil {
				s.Status = &status
			}
		case "stopped":
			s.stopped = append(s.stopped, value)
		}
	}
	return s
}

// whyNotUp returns an error unless the host's daemons are running, and will keep running.
func (s hostState) whyNotUp() error {
	switch {
	case s.ShuttingDown:
		return errors.New("the host is shutting down, or a shutdown is scheduled")
	case len(s.stopped) > 0:
		return fmt.Errorf("%s is not running; see journalctl -u %[1]s", s.stopped[0])
	}
	return nil
}

// installedEngines queries the binaries, because the agent's report can predate the command.
func (h *maintainedHost) installedEngines(ctx context.Context) (fleet.Report, error) {
	paths := h.facts.agent.EnginePaths()
	text, err := h.do(ctx, "", "engines", cmp.Or(paths.RedisServer, "redis-server"), cmp.Or(paths.ValkeyServer, "valkey-server"),
		cmp.Or(paths.EnginesDir, engine.DefaultDir))
	return parseEngines(text), err
}

// engineLine matches a line of the engines step. Valkey 7.2 omits its name.
var engineLine = regexp.MustCompile(`(?m)^(\w+) (?:(Redis|Valkey) s|S)erver v=(\S+)`)

func parseEngines(text string) (r fleet.Report) {
	for _, found := range engineLine.FindAllStringSubmatch(text, -1) {
		e := fleet.EngineReport{Name: cmp.Or(strings.ToLower(found[2]), fleet.EngineValkey), Version: found[3]}
		switch found[1] {
		case "other":
			r.OtherEngines = append(r.OtherEngines, e)
		case e.Name: // redis-server can be a link to Valkey
			r.Engines = append(r.Engines, e)
		}
	}
	return r
}
