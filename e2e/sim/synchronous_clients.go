package sim

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
)

const (
	// historyKey is the key that the clients of a synchronous group share.
	historyKey = "history"
	// messageSize makes the offset grow many times as fast as the AOF during Publish.
	messageSize = 1000
)

// appendAndRead pipelines a few commands to a synchronous group, and checks their replies.
func (wr *writer) appendAndRead(conn *pipe, replies *bufio.Reader, r *rand.Rand) error {
	c := wr.x.w.synchronous
	if err := wr.p.gate(); err != nil || !c.promised() {
		return err
	}
	var pipeline []byte
	var checks []func(answer string, failed bool) error
	for range 1 + r.IntN(2) {
		token, floor := c.history.begin()
		if r.IntN(3) == 0 {
			pipeline = append(pipeline, resp.Command("GET", historyKey)...)
			checks = append(checks, c.checkRead(floor))
		} else {
			pipeline = append(pipeline, resp.Command("APPEND", historyKey, token)...)
			checks = append(checks, c.checkAppend(wr.x, token, floor))
		}
	}
	if c.publishers.Load() > 0 {
		pipeline = append(pipeline, resp.Command("PUBLISH", "news", strings.Repeat("x", messageSize))...)
		checks = append(checks, func(string, bool) error { return nil })
	}
	if _, err := conn.Write(pipeline); err != nil {
		return err
	}
	for _, check := range checks {
		first, _ := replies.Peek(1)
		failed := string(first) == "-"
		got, err := reply(replies)
		if err != nil {
			return err
		}
		if err := check(fmt.Sprint(got), failed); err != nil {
			c.failOnce("linearizable", "through %s, %v", wr.x.name, err)
		}
	}
	c.checkDisks()
	return nil
}

func (c *synchronousChecker) checkRead(floor int) func(string, bool) error {
	return func(answer string, failed bool) error {
		if failed {
			return nil
		}
		return c.history.read(answer, floor)
	}
}

func (c *synchronousChecker) checkAppend(through *proxy, token string, floor int) func(string, bool) error {
	began := c.w.now()
	return func(answer string, failed bool) error {
		c.w.trace(through.name, "APPEND %s %s", token, answer)
		if failed {
			code, _, _ := strings.Cut(answer, " ")
			if c.w.cover.rule("through a proxy: " + code); code == "INDOUBT" {
				return nil
			}
			return c.history.refuse(token)
		}
		length, err := strconv.Atoi(answer)
		if err != nil || length < tokenSize {
			return fmt.Errorf("APPEND returns %q", answer)
		}
		c.formed.Store(true)
		c.passed.Store(through, began)
		return c.history.appended(token, floor, length)
	}
}
