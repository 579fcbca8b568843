//go:build long

package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// mix runs varied workloads through a lab's three proxies without reconnecting. Every reply is
// predictable, so errors and lost, repeated or reordered commands are detected.
type mix struct {
	*labSite
	secret  string
	ctx     context.Context
	running sync.WaitGroup
	steps   []*atomic.Int64
}

func (l *labSite) mix() *mix {
	m := &mix{labSite: l, secret: l.password(), ctx: l.t.Context()}
	l.t.Cleanup(m.running.Wait)
	return m
}

func (m *mix) client(proxy int) *proxytest.Client {
	c := proxytest.Connect(m.t, fmt.Sprintf("%s.1%d:7379", m.net, proxy))
	c.Want("AUTH "+m.secret, "+OK")
	return c
}

// keys is the number of keys per workload, enough to cover all shards.
const keys = 20

// each runs step in a background loop, passing a key and its use count. step returns a failure
// message or "".
func (m *mix) each(name string, step func(key string, n int) string) {
	steps := new(atomic.Int64)
	m.steps = append(m.steps, steps)
	m.running.Go(func() {
		for i := 0; m.ctx.Err() == nil; i++ {
			if wrong := step(fmt.Sprint(name, i%keys), i/keys); wrong != "" && m.ctx.Err() == nil {
				m.t.Errorf("%s, step %d: %s", name, i, wrong)
				return
			}
			steps.Add(1)
			time.Sleep(2 * time.Millisecond)
		}
	})
}

func wrong(c *proxytest.Client, replies ...any) string {
	for _, want := range replies {
		if got := c.Next(); got != fmt.Sprint(want) {
			return fmt.Sprintf("got %q, want %q", got, fmt.Sprint(want))
		}
	}
	return ""
}

func number(n int) string { return fmt.Sprint(":", n) }

func (m *mix) begin() {
	pipeline, multi, watch, script, producer, consumer := m.client(1), m.client(2), m.client(3), m.client(1), m.client(2), m.client(3)
	m.each("pipeline", func(key string, n int) string {
		var lines []string
		var replies []any
		for i := range 20 {
			lines, replies = append(lines, "INCR "+key, "GET "+key), append(replies, number(20*n+i+1), 20*n+i+1)
		}
		pipeline.Send(lines...)
		return wrong(pipeline, replies...)
	})
	m.each("multi", func(key string, n int) string {
		if got := multi.Do("MULTI") + multi.Do("INCR "+key) + multi.Do("INCR "+key); got != "+OK+QUEUED+QUEUED" {
			return got
		}
		multi.Send("EXEC")
		return wrong(multi, fmt.Sprintf("[:%d :%d]", 2*n+1, 2*n+2))
	})
	m.each("watch", func(key string, n int) string {
		for {
			watch.Send("WATCH "+key, "MULTI", "INCR "+key, "EXEC")
			if queued, got := wrong(watch, "+OK", "+OK", "+QUEUED"), watch.Next(); queued != "" || got != "nil" {
				return queued + strings.TrimPrefix(got, fmt.Sprintf("[:%d]", n+1))
			}
		}
	})
	sha := m.client(3).Do(`SCRIPT LOAD "return redis.call('incr', KEYS[1])"`)
	script.Want(`SCRIPT LOAD "return redis.call('incr', KEYS[1])"`, sha)
	m.each("script", func(key string, n int) string {
		script.Send("EVALSHA " + sha + " 1 " + key)
		return wrong(script, number(n+1))
	})
	m.each("queue", func(key string, n int) string {
		consumer.Send("BLPOP " + key + " 0")
		time.Sleep(5 * time.Millisecond)
		producer.Send(fmt.Sprint("RPUSH ", key, " ", n))
		return wrong(producer, ":1") + wrong(consumer, fmt.Sprintf("[%s %d]", key, n))
	})
}

// through checks that every workload makes progress before and after change.
func (m *mix) through(change func()) {
	m.t.Helper()
	goOn := func() {
		for _, steps := range m.steps {
			had := steps.Load()
			waittest.For(m.t, redistest.Timeout, "an application continues", func() bool { return steps.Load() > had+keys || m.t.Failed() })
		}
		if m.t.Failed() {
			m.t.FailNow()
		}
	}
	goOn()
	change()
	goOn()
}

func (m *mix) do(line string) {
	m.t.Helper()
	m.t.Log(line)
	m.through(func() {
		m.command(strings.Fields(strings.Replace(line, "KEY", m.keyFile(), 1))...).want(m.t, exitGood, "", "")
	})
}

// reload makes each proxy re-execute its binary.
func (m *mix) reload() {
	m.t.Helper()
	m.through(func() {
		taken := func() int {
			return strings.Count(m.command("events", "-o", "json").stdout, "connections taken over")
		}
		before := taken()
		for name, p := range m.processes() {
			if strings.Contains(name, "proxy") {
				_ = syscall.Kill(p.PID, syscall.SIGUSR2)
			}
		}
		waittest.For(m.t, waittest.Limit, "three proxies have taken their connections over", func() bool { return taken() == before+3 })
	})
}

// TestNobodyNoticesLong checks that clients see no errors during planned group and proxy changes.
func TestNobodyNoticesLong(t *testing.T) {
	t.Parallel()
	l := newLabSite(t)
	l.up("--proxy")
	m := l.mix()
	m.begin()
	publisher, subscriber, waiter := m.client(1), m.client(2), m.client(3)
	subscriber.Want("SUBSCRIBE news", "[subscribe news :1]")
	m.each("news", func(key string, n int) string {
		publisher.Send(fmt.Sprint("PUBLISH news ", key, "-", n))
		return wrong(publisher, ":1") + wrong(subscriber, fmt.Sprintf("[message news %s-%d]", key, n))
	})
	m.each("wait", func(key string, n int) string {
		waiter.Send("INCR "+key, "WAIT 1 15000")
		if wrong, got := wrong(waiter, number(n+1)), waiter.Next(); wrong != "" || got != ":1" && got != ":2" {
			return wrong + " " + got
		}
		return ""
	})
	for range 3 {
		m.do("failover main --yes")
	}
	m.reload()
	m.do("credentials rotate main --grace 1h --yes --wait --key KEY")
	m.do("credentials finish main --yes --wait")
	m.do("restart main --soak 1s --yes --wait") // no client has sent the new password
	m.do("drain " + l.master() + " --yes --wait")
}

// TestClusterBehindProxiesLong checks planned cluster changes, with plain and cluster-aware
// clients.
func TestClusterBehindProxiesLong(t *testing.T) {
	t.Parallel()
	l := newLabSite(t)
	l.up("--proxy", "--topology", "cluster", "--nodes", "4", "--shards", "3", "--instances", "2")
	m := l.mix()
	m.begin()
	knows := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{l.net + ".11:7379"}, Password: m.secret, ReadTimeout: time.Minute})
	defer knows.Close()
	m.each("knows", func(key string, n int) string {
		if got, err := knows.Incr(m.ctx, key).Result(); got != int64(n+1) && !strings.Contains(fmt.Sprint(err), "closed") {
			return fmt.Sprint(got, err)
		}
		return ""
	})
	for _, kind := range []string{"", "p", "s"} {
		publisher, subscriber := m.client(1), m.client(2)
		for i := range keys { // sharded channels of all shards, in slots that move and in slots that stay
			subscriber.Want(fmt.Sprint(kind, "subscribe ", kind, "news", i), "["+kind+"subscribe …")
		}
		m.each(kind+"news", func(channel string, n int) string {
			publisher.Send(fmt.Sprint(strings.TrimPrefix(kind, "p"), "publish ", channel, " ", n))
			names := channel
			if kind == "p" {
				names += " " + channel
			}
			return wrong(publisher, ":1") + wrong(subscriber, fmt.Sprintf("[%smessage %s %d]", kind, names, n))
		})
	}
	m.do("failover main --shard 1 --yes")
	m.reload()
	m.do("cluster scale main --shards 4 --yes --wait")
	m.do("restart main --soak 1s --yes --wait")
	m.do("cluster scale main --shards 3 --yes --wait")
	var proxies atomic.Int32
	if err := knows.ForEachMaster(t.Context(), func(context.Context, *goredis.Client) error { proxies.Add(1); return nil }); err != nil || proxies.Load() != 3 {
		t.Errorf("the client knows %d masters: %v", proxies.Load(), err)
	}
}
