//go:build long

package workloads

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// clientCount is the number of clients with generated commands. The last two also send those that need a server
// connection of their own, and the others share one for each protocol.
const clientCount = 8

// seedsOf returns REDFLEET_TEST_SEED, or else three seeds if REDFLEET_FULL is set, or else one.
func seedsOf(t *testing.T) []uint64 {
	switch given := os.Getenv("REDFLEET_TEST_SEED"); {
	case given != "":
		seed, err := strconv.ParseUint(given, 10, 64)
		errtest.Must(t, err)
		return []uint64{seed}
	case fleettest.Full():
		return []uint64{1, 2, 3}
	}
	return []uint64{1}
}

// clients runs applications in the background.
type clients struct {
	t      *testing.T
	target endpoint
	// pause is the time between two pipelines of a client.
	pause    time.Duration
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	commands atomic.Int64

	mu sync.Mutex
	// history has the commands that named each key, to explain a difference.
	history map[string][]string
}

func newClients(t *testing.T, target endpoint, pause time.Duration) *clients {
	cs := &clients{t: t, target: target, pause: pause, history: map[string][]string{}}
	cs.ctx, cs.cancel = context.WithCancel(t.Context())
	t.Cleanup(cs.stop)
	return cs
}

func (cs *clients) stop() {
	cs.cancel()
	cs.running.Wait()
}

// repeat calls round until it fails or the clients are stopped.
func (cs *clients) repeat(name string, round func() error) {
	cs.running.Go(func() {
		for ; cs.ctx.Err() == nil; time.Sleep(cs.pause) {
			if err := round(); err != nil {
				cs.t.Errorf("%s: %v", name, err)
				return
			}
		}
	})
}

// await returns after n more commands, or once the test has failed.
func (cs *clients) await(n int64) {
	n += cs.commands.Load()
	waittest.For(cs.t, 5*limit, "commands are answered", func() bool { return cs.commands.Load() >= n || cs.t.Failed() })
}

// generate starts the clients that send generated commands.
func (cs *clients) generate(seed uint64, app application, table []syntax) {
	cs.t.Logf("REDFLEET_TEST_SEED=%d", seed)
	sharing := slices.DeleteFunc(slices.Clone(table), func(s syntax) bool { return s.blocks || s.group == "module" })
	for i := range clientCount {
		g, c := newGenerator(seed, i, app, sharing), cs.target.connect(cs.t)
		if i >= clientCount-2 {
			g = newGenerator(seed, i, app, table)
		}
		c.do(cs.t, "HELLO", strconv.Itoa(2+i%2))
		cs.repeat("client "+g.client, func() error { return cs.sendPipeline(g, c) })
	}
}

// sendPipeline follows each step with a command that returns a unique text. A reply too many, too few or meant for
// another client moves that text from its place.
func (cs *clients) sendPipeline(g *generator, c *conn) error {
	var commands []command
	marks := map[int]any{}
	for range 1 + g.IntN(6) {
		commands = append(commands, g.step()...)
		mark := fmt.Sprint("after ", g.client, " ", g.steps)
		commands = append(commands, g.echo(mark)...)
		marks[len(commands)-1] = mark
	}
	replies, err := c.pipeline(commands...)
	if err != nil {
		return fmt.Errorf("%w after %d replies to %.60q", err, len(replies), commands)
	}
	for i, sent := range commands {
		reply := fmt.Sprintf("%.100q", replies[i])
		switch text, _ := replies[i].(failure); {
		case isOutage(text):
			return fmt.Errorf("%q failed: %s", sent, text)
		case (marks[i] != nil || strings.HasPrefix(reply, `"after `)) && replies[i] != marks[i]:
			return fmt.Errorf("%q got the reply to another command, %s, after %.60q", sent, reply, commands[:i])
		case marks[i] == nil && !strings.HasPrefix(sent[len(sent)-1], "after "):
			cs.record(sent, reply)
		}
	}
	return nil
}

// isOutage reports whether an error is caused by the state of the group, and not by the command.
func isOutage(text failure) bool {
	code, _, _ := strings.Cut(string(text), " ")
	const outages = "INDOUBT MASTERDOWN READONLY LOADING NOREPLICAS UNBLOCKED MISCONF MOVED ASK CLUSTERDOWN"
	return slices.Contains(strings.Fields(outages), code)
}

func (cs *clients) record(sent command, reply string) {
	cs.commands.Add(1)
	line := fmt.Sprintf("%s %.40q = %s", time.Now().Format("05.000"), sent, reply)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, word := range slices.Compact(slices.Clone(sent)) {
		if strings.Count(word, ":") == 3 {
			cs.history[word] = append(cs.history[word], line)
		}
	}
}

// provokeExtraReplies starts a client that sends the commands that some engines answer twice. Its own replies do not
// matter, but it shares its server connection with other clients.
func (cs *clients) provokeExtraReplies() {
	cs.repeat("the client with extra replies", func() error {
		for _, words := range []command{shortDigest("page"), errorWithLineBreak()} {
			c, err := cs.target.dial()
			if err != nil {
				return err
			}
			c.pipeline(command{"SET", "page", "old"}, words)
			c.Close()
			time.Sleep(cs.pause)
		}
		return nil
	})
}

// reserve starts a client that reserves hash fields for a moment, and then confirms them with HPERSIST. It returns a
// function that stops all clients, and returns the confirmed fields.
func (cs *clients) reserve(key string) (stop func() []string) {
	c, n, confirmed := cs.target.connect(cs.t), 0, []string{}
	cs.repeat("the client with reservations", func() error {
		n++
		replies, err := c.pipeline(parse("HSET %s %d paid", key, n), parse("HPEXPIRE %s 100 FIELDS 1 %d", key, n),
			parse("HPERSIST %s FIELDS 1 %d", key, n))
		if cs.commands.Add(3); err == nil && fmt.Sprint(replies[2]) == "[1]" {
			confirmed = append(confirmed, strconv.Itoa(n))
		}
		return err
	})
	return func() []string { cs.stop(); return confirmed }
}
