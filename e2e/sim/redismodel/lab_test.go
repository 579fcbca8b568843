package redismodel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// ground is a backend for scripts: the models or real Redis.
type ground interface {
	// host returns the address of host n, counting from 1.
	host(n int) string
	// start starts a process from a configuration file.
	start(conf string, sentinel bool) (running, error)
	dial(ctx context.Context, addr string) (net.Conn, error)
}

// running is a modeled or real process.
type running interface {
	Signal(syscall.Signal)
	Done() <-chan struct{}
}

// scriptRun holds a script's instances and observations.
type scriptRun struct {
	t   *testing.T
	g   ground
	dir string

	procs map[string]running
	// seen must be identical on both backends. took may differ by the tolerances in fits.
	seen []string
	took map[string]time.Duration
	fits map[string]time.Duration
	// late is the total time that the test overslept on a busy host.
	late time.Duration
	// minWait is a lower bound on the limits of await.
	minWait time.Duration

	password  string
	downAfter time.Duration
	timeout   time.Duration
	quorum    int
	preferred int // the server with the better priority
}

const groupName = "main"

func newScriptRun(t *testing.T, g ground) *scriptRun {
	dir, err := os.MkdirTemp("", "redfleet-model-")
	errtest.Must(t, err)
	s := &scriptRun{t: t, g: g, dir: dir, procs: map[string]running{}, took: map[string]time.Duration{},
		fits: map[string]time.Duration{}, password: "sesame", downAfter: 1500 * time.Millisecond, timeout: 3 * time.Second, quorum: 2}
	t.Cleanup(func() {
		for _, name := range slices.Sorted(maps.Keys(s.procs)) {
			s.procs[name].Signal(syscall.SIGKILL)
			<-s.procs[name].Done()
		}
		_ = os.RemoveAll(dir)
	})
	return s
}

func (s *scriptRun) redis(n int) fleet.Addr    { return fleet.Addr{Host: s.g.host(n), Port: 6379} }
func (s *scriptRun) sentinel(n int) fleet.Addr { return fleet.Addr{Host: s.g.host(n), Port: 26379} }

// who replaces host addresses with h1, h2 and so on, to make backends comparable.
func (s *scriptRun) who(text string) string {
	for n := range 9 {
		text = strings.ReplaceAll(text, s.g.host(n+1), fmt.Sprintf("h%d", n+1))
	}
	return text
}

func (s *scriptRun) name(addr fleet.Addr) string { return s.who(addr.String()) }

func (s *scriptRun) confPath(addr fleet.Addr) string {
	kind := "redis.conf"
	if addr.Port == 26379 {
		kind = "sentinel.conf"
	}
	return filepath.Join(s.dir, s.name(addr), kind)
}

// write creates an instance's directory and configuration file.
func (s *scriptRun) write(addr fleet.Addr, lines ...string) {
	s.t.Helper()
	path := s.confPath(addr)
	errtest.Must(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	errtest.Must(s.t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}

// serverConf writes a server's configuration. extra overrides the defaults.
func (s *scriptRun) serverConf(n int, extra ...string) {
	a := s.redis(n)
	s.write(a, append([]string{
		"bind " + a.Host, "port 6379", "dir " + filepath.Dir(s.confPath(a)), "replica-announce-ip " + a.Host, "replica-announce-port 6379",
		"requirepass " + s.password, "masterauth " + s.password, "repl-diskless-sync yes", "repl-diskless-sync-delay 0",
		"appendonly no", "save \"\"", "logfile \"\"", "loglevel warning",
	}, extra...)...)
}

// sentinelConf writes a sentinel's configuration with the master, replicas and peers.
func (s *scriptRun) sentinelConf(n, of int, master fleet.Addr, replicas []int, extra ...string) {
	a := s.sentinel(n)
	lines := []string{
		"bind " + a.Host, "port 26379", "dir " + filepath.Dir(s.confPath(a)), "sentinel announce-ip " + a.Host, "sentinel announce-port 26379",
		"requirepass " + s.password, "sentinel sentinel-pass " + s.password, "sentinel myid " + myID(n), "loglevel warning",
		fmt.Sprintf("sentinel monitor %s %s %d %d", groupName, master.Host, master.Port, s.quorum),
		fmt.Sprintf("sentinel auth-pass %s %s", groupName, s.password),
		fmt.Sprintf("sentinel down-after-milliseconds %s %d", groupName, s.downAfter.Milliseconds()),
		fmt.Sprintf("sentinel failover-timeout %s %d", groupName, s.timeout.Milliseconds()),
	}
	for _, r := range replicas {
		lines = append(lines, fmt.Sprintf("sentinel known-replica %s %s 6379", groupName, s.g.host(r)))
	}
	for peer := 1; peer <= of; peer++ {
		if peer != n {
			lines = append(lines, fmt.Sprintf("sentinel known-sentinel %s %s 26379 %s", groupName, s.g.host(peer), myID(peer)))
		}
	}
	s.write(a, append(lines, extra...)...)
}

func myID(n int) string { return strings.Repeat(fmt.Sprint(n), 40) }

// begin starts an instance.
func (s *scriptRun) begin(addr fleet.Addr) {
	s.t.Helper()
	p, err := s.g.start(s.confPath(addr), addr.Port == 26379)
	if err != nil {
		s.t.Fatalf("start %s: %v", s.name(addr), err)
	}
	s.procs[s.name(addr)] = p
}

// up starts an instance and waits until it answers.
func (s *scriptRun) up(addr fleet.Addr) {
	s.t.Helper()
	s.begin(addr)
	s.await(s.name(addr)+" answers", 15*time.Second, func() bool {
		return s.ask(addr, "PING") == "PONG"
	})
}

// end sends a signal and waits for the process to exit.
func (s *scriptRun) end(addr fleet.Addr, sig syscall.Signal) {
	p := s.procs[s.name(addr)]
	p.Signal(sig)
	<-p.Done()
}

func (s *scriptRun) signal(addr fleet.Addr, sig syscall.Signal) { s.procs[s.name(addr)].Signal(sig) }

// await waits for ok and returns the elapsed time. It fails the test after limit.
func (s *scriptRun) await(what string, limit time.Duration, ok func() bool) time.Duration {
	s.t.Helper()
	const pause = 10 * time.Millisecond
	limit = max(limit, s.minWait)
	began := time.Now()
	for !ok() {
		if time.Since(began) > limit {
			s.t.Fatalf("not within %v: %s; seen so far: %q", limit, what, s.seen)
		}
		rests := time.Now()
		time.Sleep(pause)
		if rested := time.Since(rests); rested > 5*pause {
			s.late += rested - pause
		}
	}
	return time.Since(began)
}

// A sentinel acts only on the ticks of its timer, which are 53 to 100 ms apart. After a master fails,
// its next PING is up to a ping period and a tick away, and down-after counts from that PING. One tick
// then detects the failure, and four more get the quorum, get the votes, select a replica and promote it.
const (
	earliestPromotion = 4 * (time.Second / 19) // after down-after
	latestPromotion   = pingPeriod + 6*(time.Second/10)
)

// promoted waits until server n is master and all sentinels agree, and records the promotion time.
// Split votes are more frequent on a busy host. Each delays the promotion by twice the
// failover-timeout and up to maxDesync.
func (s *scriptRun) promoted(n, sentinels int) {
	s.t.Helper()
	took := s.await(fmt.Sprintf("%d is promoted", n), 30*time.Second, func() bool { return s.role(n) == "master" })
	s.await("all sentinels name it", 15*time.Second, func() bool {
		for i := 1; i <= sentinels; i++ {
			if s.named(i) != fmt.Sprintf("h%d:6379", n) {
				return false
			}
		}
		return true
	})
	splits := time.Duration(s.state(1).ConfigEpoch - 1)
	took -= splits * 2 * s.timeout
	s.time("promotion", took, latestPromotion-earliestPromotion+splits*maxDesync)
	_, virtual := s.g.(models)
	if virtual && (took < s.downAfter+earliestPromotion || took > s.downAfter+latestPromotion) {
		s.t.Errorf("the model promoted a replica after %v, with a down-after of %v", took, s.downAfter)
	}
}

// see records an observation. Both backends must produce the same sequence.
func (s *scriptRun) see(format string, args ...any) {
	s.seen = append(s.seen, s.who(fmt.Sprintf(format, args...)))
}

// time records a duration and its tolerance. s.late is added, because a busy host delays Redis as
// it does the test.
func (s *scriptRun) time(what string, took, tolerance time.Duration) {
	s.took[what], s.fits[what] = took, tolerance+s.late
}

// ask sends a command and returns the reply as text, or "no answer".
func (s *scriptRun) ask(addr fleet.Addr, args ...string) string {
	v, err := s.send(addr, s.password, args)
	if err != nil {
		return "no answer"
	}
	return s.who(v.plain())
}

func (s *scriptRun) send(addr fleet.Addr, password string, commands ...[]string) (value, error) {
	// Scripts never query a deliberately silent instance, but a loading one can take a second.
	const limit = 10 * time.Second
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	c, err := s.g.dial(ctx, addr.String())
	if err != nil {
		return value{}, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(limit))
	r := bufio.NewReader(c)
	if password != "" {
		commands = slices.Concat([][]string{{"AUTH", password}}, commands)
	}
	var last value
	for n, args := range commands {
		if _, err := io.WriteString(c, wire(args...)); err != nil {
			return value{}, err
		}
		if last, err = readValue(r); err != nil {
			return value{}, err
		}
		if n == 0 && password != "" && last.kind == failure {
			return last, nil
		}
	}
	return last, nil
}

// plain formats a reply as space-separated text.
func (v value) plain() string {
	switch v.kind {
	case integer:
		return fmt.Sprint(v.num)
	case null, nullArray:
		return "nil"
	case array:
		var parts []string
		for _, item := range v.list {
			parts = append(parts, item.plain())
		}
		return strings.Join(parts, " ")
	}
	return v.text
}

// info returns an INFO field.
func (s *scriptRun) info(addr fleet.Addr, section, field string) string {
	return infoField(s.ask(addr, "INFO", section), field)
}

func infoField(info, field string) string {
	for line := range strings.Lines(info) {
		if v, found := strings.CutPrefix(strings.TrimRight(line, "\r\n"), field+":"); found {
			return v
		}
	}
	return ""
}

// role returns a server's role and, for a replica, its master and link state.
func (s *scriptRun) role(n int) string {
	words := strings.Fields(s.ask(s.redis(n), "ROLE"))
	switch {
	case len(words) > 4 && words[0] == "slave":
		return "slave of " + words[1] + " " + words[3]
	case len(words) > 0:
		return words[0]
	}
	return "nothing"
}

// named returns the master address that a sentinel reports to clients.
func (s *scriptRun) named(n int) string {
	return strings.ReplaceAll(s.ask(s.sentinel(n), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", groupName), " ", ":")
}

// entry returns a field of SENTINEL MASTER.
func (s *scriptRun) entry(n int, field string) string {
	v, err := s.send(s.sentinel(n), s.password, []string{"SENTINEL", "MASTER", groupName})
	if err != nil {
		return "no answer"
	}
	return fieldOf(v, field)
}

// received reports whether a master has replied since the sentinel started, using the same two ages as
// Instance.Reached in internal/redis.
func (s *scriptRun) received(n int, master string) bool {
	v, err := s.send(s.sentinel(n), s.password, []string{"SENTINEL", "MASTER", master})
	if err != nil {
		s.t.Errorf("SENTINEL MASTER %s on sentinel %d: %v", master, n, err)
	}
	return atoi(fieldOf(v, "last-ok-ping-reply")) > atoi(fieldOf(v, "last-ping-sent"))+2
}

func fieldOf(v value, field string) string {
	for n := 0; n+1 < len(v.list); n += 2 {
		if v.list[n].text == field {
			return v.list[n+1].text
		}
	}
	return ""
}

// replicaEntry returns a replica's field in SENTINEL REPLICAS.
func (s *scriptRun) replicaEntry(n int, replica fleet.Addr, field string) string {
	v, err := s.send(s.sentinel(n), s.password, []string{"SENTINEL", "REPLICAS", groupName})
	if err != nil {
		return "no answer"
	}
	for _, entry := range v.list {
		if fieldOf(entry, "ip") == replica.Host {
			return fieldOf(entry, field)
		}
	}
	return "unknown"
}

// file reads an instance's configuration.
func (s *scriptRun) file(addr fleet.Addr) *redisconf.File {
	s.t.Helper()
	b, err := os.ReadFile(s.confPath(addr))
	errtest.Must(s.t, err)
	f, err := redisconf.Parse(b)
	errtest.Must(s.t, err)
	return f
}

func (s *scriptRun) state(n int) redisconf.MonitoredMaster {
	s.t.Helper()
	st, err := redisconf.ReadSentinelState(s.file(s.sentinel(n)))
	errtest.Must(s.t, err)
	m, found := st.Master(groupName)
	if !found {
		s.t.Fatalf("sentinel %d's file names no master", n)
	}
	return m
}

var errEnded = errors.New("the program ended at its start")
