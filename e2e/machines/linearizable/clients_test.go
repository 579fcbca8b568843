//go:build e2e

package linearizable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	writersPerProxy = 3
	// maxThinkTime limits the rate of each client, to about 20 operations a second. Parallel fleets share it.
	maxThinkTime = 100 * time.Millisecond
	// Writers outwait most faults, to receive the replies that a proxy has held. Readers give up early, so that a replaced
	// master also gets reads that were sent after its successor's first writes.
	writerTimeout, readerTimeout = 20 * time.Second, 500 * time.Millisecond
)

// client sends one operation at a time, and never repeats one.
type client struct {
	name     string
	via      *machine.Node
	readOnly bool
	conn     atomic.Pointer[goredis.Client]
	sent     int
}

// startClients starts the writers and a reader on each proxy, and a publisher. It returns a function that stops them.
func (s *site) startClients(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, n := range s.proxyNodes() {
		for i := range writersPerProxy + 1 {
			c := &client{name: fmt.Sprintf("%s.%d", n.Name, i), via: n, readOnly: i == 0}
			s.clients = append(s.clients, c)
			running.Go(func() {
				for ctxtime.Sleep(ctx, s.thinkTime/2) == nil {
					c.useConnection(ctx, s)
				}
			})
		}
	}
	running.Go(func() { s.publish(ctx) })
	return func() {
		cancel()
		s.disconnect(s.Nodes...)
		running.Wait()
	}
}

// publish sends messages, which advance the replication offset but not the AOF. Their delivery is not guaranteed.
func (s *site) publish(ctx context.Context) {
	conn := s.connectClient(s.proxyNodes()[1], readerTimeout)
	defer conn.Close()
	for ctxtime.Sleep(ctx, 2*s.thinkTime) == nil {
		conn.Publish(ctx, "news", make([]byte, 2<<10))
	}
}

// disconnect closes the connections to the proxies on the nodes, which saves waiting for their timeouts.
func (s *site) disconnect(nodes ...*machine.Node) {
	for _, c := range s.clients {
		if conn := c.conn.Load(); conn != nil && slices.Contains(nodes, c.via) {
			_ = conn.Close()
		}
	}
}

// useConnection sends operations until one fails. The PING keeps a failure to connect from becoming an unknown outcome.
func (c *client) useConnection(ctx context.Context, s *site) {
	timeout := writerTimeout
	if c.readOnly {
		timeout = readerTimeout
	}
	conn := s.connectClient(c.via, timeout)
	defer conn.Close()
	c.conn.Store(conn)
	for err := conn.Ping(ctx).Err(); err == nil && ctxtime.Sleep(ctx, rand.N(s.thinkTime)) == nil; {
		k := s.recorder.begin(oneOf(register, counter, queue, balance))
		c.sent++
		o := operation{client: c.name, action: c.chooseAction(k.dataType), value: fmt.Sprintf("%s.%d", c.name, c.sent)}
		f := oneOf(plain, blocking, transaction, script)
		err = o.send(ctx, conn, k, f)
		s.recorder.end(k, o, c.via, f != transaction && isRefusal(err))
	}
}

func oneOf[T any](choices ...T) T { return choices[rand.N(len(choices))] }

func (c *client) chooseAction(t dataType) action {
	switch {
	case c.readOnly || rand.N(8) == 0:
		return read
	case t == register:
		return set
	case t == counter, t == balance:
		return increment
	}
	return oneOf(push, pop)
}

// isRefusal reports whether an error tells the client that its command has not run.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]string{"MASTERDOWN", "NOREPLICAS", "READONLY", "LOADING"}, func(prefix string) bool {
		return goredis.HasErrorPrefix(err, prefix)
	})
}

// form is how a command is sent. Only pops have a blocking form.
type form string

const (
	plain       form = "plain"
	blocking    form = "blocking"
	transaction form = "transaction"
	script      form = "script"
)

func (o operation) arguments(k *key, f form) []any {
	switch {
	case o.action == set:
		return []any{"SET", k.name, o.value}
	case k.dataType == balance && o.action == increment:
		return []any{"HINCRBYFLOAT", k.name, "amount", 1}
	case k.dataType == balance:
		return []any{"HGET", k.name, "amount"}
	case o.action == increment:
		return []any{"INCR", k.name}
	case o.action == push:
		return []any{"RPUSH", k.name, o.value}
	case o.action == pop && f == blocking:
		return []any{"BLPOP", k.name, "0.2"}
	case o.action == pop:
		return []any{"LPOP", k.name}
	case k.dataType == queue:
		return []any{"LRANGE", k.name, 0, -1}
	}
	return []any{"GET", k.name}
}

// send runs the operation and fills in its outcome.
func (o *operation) send(ctx context.Context, conn *goredis.Client, k *key, f form) error {
	args := o.arguments(k, f)
	o.command, o.called = fmt.Sprintf("%s %v", f, args), time.Now()
	var cmd *goredis.Cmd
	var err error
	switch f {
	case transaction:
		tx := conn.TxPipeline()
		cmd = tx.Do(ctx, args...)
		_, err = tx.Exec(ctx)
	case script:
		cmd = conn.Eval(ctx, fmt.Sprintf("return redis.call(%q, KEYS[1], unpack(ARGV))", args[0]), []string{k.name}, args[2:]...)
	default:
		cmd = conn.Do(ctx, args...)
	}
	o.returned = time.Now()
	switch err = cmp.Or(err, cmd.Err()); {
	case errors.Is(err, goredis.Nil):
		return nil
	case err != nil:
		o.unknown, o.reply = true, err.Error()
	default:
		o.reply = strings.TrimPrefix(strings.Trim(fmt.Sprint(cmd.Val()), "[]"), k.name+" ") // BLPOP also returns the key
	}
	return err
}
