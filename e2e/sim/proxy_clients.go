package sim

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/relay"
)

const (
	writersOfProxy = 2
	// All writers share proxiedKeys keys with the prefix proxiedKey.
	proxiedKeys, proxiedKey = 6, "proxied:"
)

// writer is a client that pipelines writes with unique values through one proxy and never retries.
type writer struct {
	x     *proxy
	p     *process
	relay *relay.Relay
	name  string
	sent  int
}

func (wr *writer) run(ctx context.Context) {
	w := wr.x.w
	r := w.random.source("writer", wr.name)
	rest := func() { pause(ctx, 20*time.Millisecond+random(r, 300*time.Millisecond)) }
	for rest(); ctx.Err() == nil; rest() {
		conn, other := newPipe()
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		wr.relay.Accept(other, false)
		replies := bufio.NewReader(conn)
		_, _ = conn.Write(resp.Command("AUTH", w.clients.secret()))
		got, err := reply(replies)
		for got == "OK" && err == nil {
			rest()
			if w.synchronous != nil {
				err = wr.appendAndRead(conn, replies, r)
			} else {
				err = wr.write(conn, replies, 1+r.IntN(3), cmp.Or(int(wr.x.onlyKey.Load()), r.IntN(proxiedKeys)))
			}
		}
		if ctx.Err() == nil && w.proxyChecker != nil {
			w.proxyChecker.failed(wr.name, fmt.Sprintf("its connection ends, after %v to AUTH", got))
		}
		stop()
		_ = conn.Close()
	}
}

// write pipelines n writes to one key and records the replies.
func (wr *writer) write(conn *pipe, replies *bufio.Reader, n, key int) error {
	if err := wr.p.gate(); err != nil {
		return err
	}
	var pipeline []byte
	var writes []*write
	for range n {
		wr.sent++
		one := wr.x.w.proxyChecker.begin(wr, wr.sent)
		writes, pipeline = append(writes, one), append(pipeline, resp.Command("SET", proxiedKey+strconv.Itoa(key), one.value)...)
	}
	if _, err := conn.Write(pipeline); err != nil {
		return err
	}
	for _, one := range writes {
		got, err := reply(replies)
		if err != nil {
			return err
		}
		wr.x.w.proxyChecker.checkReply(one, fmt.Sprint(got))
	}
	return nil
}
