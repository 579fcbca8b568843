package keycopy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// request is an encoded pipeline. The commands that are sent for every key bypass go-redis, whose allocations for each
// command would cost more than the server's work.
type request struct {
	bytes    []byte
	commands int
	// first names the pipeline in errors.
	first string
	// read, if set, reads the reply to each command in place of bulkConn.read.
	read func(c *bulkConn, command int, into *reply) error
}

func (r *request) add(name string, args ...string) {
	if r.commands++; r.first == "" {
		r.first = name
	}
	r.bytes = slices.Grow(r.bytes, encodedSize(args))
	r.bytes = resp.AppendBulk(resp.AppendHead(r.bytes, '*', 1+len(args)), name)
	for _, arg := range args {
		r.bytes = resp.AppendBulk(r.bytes, arg)
	}
}

// addEach adds a command for each name, with that as its last argument.
func (r *request) addEach(names []string, command ...string) {
	head := resp.AppendHead(nil, '*', len(command)+1)
	for _, word := range command {
		head = resp.AppendBulk(head, word)
	}
	r.bytes = slices.Grow(r.bytes, len(names)*len(head)+encodedSize(names))
	for _, name := range names {
		r.bytes = resp.AppendBulk(append(r.bytes, head...), name)
	}
	r.commands, r.first = r.commands+len(names), cmp.Or(r.first, command[0])
}

// encodedSize estimates the length of arguments in a request.
func encodedSize(args []string) (size int) {
	for _, arg := range args {
		size += len("$123\r\n\r\n") + len(arg)
	}
	return size
}

// reply is a RESP2 reply. number is an integer's value, or the length of a string or array, which is -1 for null.
// Short texts share their memory, so copy any that you keep.
type reply struct {
	kind   byte
	number int64
	text   string
	items  []reply
}

// replyError is an error reply. Like those of go-redis, it satisfies isReply.
type replyError string

func (e replyError) Error() string { return string(e) }
func (replyError) RedisError()     {}

func (r reply) err() error {
	if r.kind == '-' {
		return replyError(r.text)
	}
	return nil
}

// bulkConn is a connection for requests.
type bulkConn struct {
	net.Conn
	in   *bufio.Reader
	used time.Time
	// texts has room for the next short strings of replies, which saves an allocation for each.
	texts strings.Builder
	// allowance is what is left of the link's maxReply in this round trip.
	allowance int64
}

// recheckAfter is less than the shortest idle timeout that a server can have.
const recheckAfter = 500 * time.Millisecond

// exchange sends a request in one round trip. It returns only connection errors; error replies stay in their replies.
func (l *link) exchange(ctx context.Context, db int, r request) ([]reply, error) {
	if r.commands == 0 {
		return nil, nil
	}
	c, err := l.acquire(ctx, db)
	if err != nil {
		return nil, l.wrapError(ctx, r.first, err)
	}
	replies, err := l.roundTrip(ctx, c, r, pipelineTimeout+l.downAfter)
	if err != nil {
		return nil, l.wrapError(ctx, r.first, err)
	}
	l.release(db, c)
	return replies, nil
}

// release returns a working connection for reuse.
func (l *link) release(db int, c *bulkConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle[db] = append(l.idle[db], c)
	if l.open.Err() != nil {
		_ = c.Close()
	}
}

// acquire returns an idle connection that still works, or a new one.
func (l *link) acquire(ctx context.Context, db int) (*bulkConn, error) {
	for c := l.takeIdle(db); c != nil; c = l.takeIdle(db) {
		if time.Since(c.used) < recheckAfter {
			return c, nil
		}
		var ping request
		ping.add("PING")
		if _, err := l.roundTrip(ctx, c, ping, dialTimeout); err == nil {
			return c, nil
		}
	}
	conn, err := l.dial(ctx, "", l.server.Addr)
	if err != nil {
		return nil, err
	}
	var login request
	if s := l.server; s.Password != "" && s.User != "" {
		login.add("AUTH", s.User, s.Password)
	} else if s.Password != "" {
		login.add("AUTH", s.Password)
	}
	if db != 0 {
		login.add("SELECT", strconv.Itoa(db))
	}
	required := login.commands
	login.add("READONLY") // needed for cluster replicas; fails outside a cluster
	if l.noTouch {
		login.add("CLIENT", "NO-TOUCH", "ON")
	}
	c := &bulkConn{Conn: conn, in: bufio.NewReaderSize(conn, 64<<10)}
	replies, err := l.roundTrip(ctx, c, login, pipelineTimeout)
	for i := 0; err == nil && i < required; i++ {
		if err = replies[i].err(); err != nil {
			_ = c.Close()
		}
	}
	return c, err
}

func (l *link) takeIdle(db int) (c *bulkConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.idle[db]); n > 0 {
		c, l.idle[db] = l.idle[db][n-1], l.idle[db][:n-1]
	}
	return c
}

// roundTrip closes the connection if it fails, or if ctx ends or the link is closed meanwhile.
func (l *link) roundTrip(ctx context.Context, c *bulkConn, r request, timeout time.Duration) ([]reply, error) {
	interrupt := func() { _ = c.Close() }
	onCancel, onClose := context.AfterFunc(ctx, interrupt), context.AfterFunc(l.open, interrupt)
	_ = c.SetDeadline(time.Now().Add(timeout)) // if this fails, so does the write
	_, err := c.Write(r.bytes)
	_ = c.SetDeadline(time.Now().Add(timeout))
	replies := make([]reply, r.commands)
	c.allowance = cmp.Or(l.maxReply, math.MaxInt64/2)
	for i := 0; err == nil && i < len(replies); i++ {
		if r.read != nil {
			err = r.read(c, i, &replies[i])
		} else {
			err = c.read(&replies[i])
		}
	}
	if active, open := onCancel(), onClose(); err == nil && (!active || !open) {
		err = net.ErrClosed
	}
	c.used = time.Now()
	if err != nil {
		interrupt()
	}
	return replies, err
}

// readHead reads the first line of a reply.
func (c *bulkConn) readHead(r *reply) error {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	} else if len(line) < len("+\r\n") {
		return resp.ErrReply
	}
	r.kind, line = line[0], line[1:len(line)-2]
	if r.kind == '+' || r.kind == '-' {
		r.text = c.keep(line)
		return nil
	}
	if r.number, err = strconv.ParseInt(string(line), 10, 64); err != nil {
		return resp.ErrReply
	}
	return nil
}

func (c *bulkConn) keep(b []byte) string {
	if c.texts.Cap()-c.texts.Len() < len(b) {
		c.texts.Reset()
		c.texts.Grow(max(len(b), 16<<10))
	}
	c.texts.Write(b)
	return c.texts.String()[c.texts.Len()-len(b):]
}

func (c *bulkConn) read(r *reply) error {
	err := c.readHead(r)
	if err != nil {
		return err
	}
	switch r.kind {
	case '+', '-', ':':
	case '$':
		if r.number > c.allowance {
			_, err = c.in.Discard(int(r.number) + len("\r\n"))
			r.number = -1
			break
		}
		c.allowance -= r.number
		r.text, err = c.readString(r.number)
	case '*':
		r.items = make([]reply, 0, min(max(r.number, 0), 2*batchKeys))
		for i := int64(0); err == nil && i < r.number; i++ {
			r.items = append(r.items, reply{})
			err = c.read(&r.items[i])
		}
	default:
		err = resp.ErrReply
	}
	return err
}

func (c *bulkConn) readString(length int64) (string, error) {
	if length < 0 {
		return "", nil
	}
	if length < int64(c.in.Size()-2) {
		b, err := c.in.Peek(int(length) + 2)
		if err != nil {
			return "", err
		}
		text := c.keep(b[:length])
		_, err = c.in.Discard(len(b))
		return text, err
	}
	var text strings.Builder
	text.Grow(int(min(length, defaultMaxBulkLen)))
	if _, err := io.CopyN(&text, c.in, length); errors.Is(err, io.EOF) {
		return "", fmt.Errorf("a reply is incomplete: %w", io.ErrUnexpectedEOF)
	} else if err != nil {
		return "", err
	}
	_, err := c.in.Discard(2)
	return text.String(), err
}

// askEach sends a command with each key of the batch as its last argument.
func (b batch) askEach(ctx context.Context, command ...string) ([]reply, error) {
	var r request
	r.addEach(b.names, command...)
	return b.from.exchange(ctx, b.db, r)
}
