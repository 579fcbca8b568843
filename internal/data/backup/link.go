package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// readTimeout is the read timeout. A source that is preparing a snapshot sends a newline every
	// second.
	readTimeout = 30 * time.Second
	// watchInterval is the poll interval, and the longest that a link delays a source's shutdown.
	watchInterval = 200 * time.Millisecond
	linkBuffer    = 256 << 10
)

// link is a replication connection to a replica.
type link struct {
	stream
	source *redis.Server
	conn   net.Conn
	// ctx is canceled with the reason for closing.
	ctx     context.Context
	leave   context.CancelCauseFunc
	watcher sync.WaitGroup
	// streaming selects the replication stream instead of only a snapshot.
	streaming bool
	replID    string
	// bridge is set if the source is a master, whose backlog is read until the log has caught up.
	bridge bool
}

// connect streams from a position, or requests a snapshot if from is zero.
func (g *liveGroup) connect(ctx context.Context, c candidate, from Position) (_ *link, err error) {
	source := c.server
	var dialer redis.Dialer = &net.Dialer{Timeout: readTimeout}
	if g.servers.Network.Dialer != nil {
		dialer = g.servers.Network.Dialer
	}
	conn, err := dialer.DialContext(ctx, "tcp", source.Addr().String())
	if err != nil {
		return nil, err
	}
	l := &link{source: source, conn: conn, streaming: from.ReplID != "", stream: stream{in: bufio.NewReaderSize(idleTimeoutReader{conn}, linkBuffer)}}
	l.bridge = c.Role == fleet.RoleMaster
	l.ctx, l.leave = context.WithCancelCause(ctx)
	context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	if err := l.handshake(g.servers, c.Info, from); err != nil {
		err = l.fail(err)
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *link) handshake(servers shards.Servers, source redis.Info, from Position) error {
	if servers.Password != "" {
		if err := l.call(servers.Network.Auth(servers.Password)...); err != nil {
			return err
		}
	}
	if err := l.call(replconfCommand(source)...); err != nil {
		return err
	}
	psync := resp.Command("PSYNC", from.ReplID, strconv.FormatInt(from.Offset+1, 10))
	if !l.streaming {
		psync = resp.Command("PSYNC", "?", "-1")
		if err := l.call("REPLCONF", "rdb-only", "1"); err != nil {
			return err
		}
	}
	// PSYNC cannot be restricted to replicas, so check the role as late as possible.
	switch p, err := l.source.Point(l.ctx, 0); {
	case err != nil:
		return err
	case l.promoted(p):
		return errPromoted
	case l.streaming && !(candidate{Point: p}).continues(from):
		return errors.New("its backlog is too small to cover the latest writes; raise repl-backlog-size")
	}
	if _, err := l.conn.Write(psync); err != nil {
		return err
	}
	l.watcher.Go(l.watch)
	reply, err := l.reply()
	if err != nil {
		return fmt.Errorf("PSYNC: %w", err)
	}
	want := "+CONTINUE %s"
	into := []any{&l.replID}
	l.Offset = from.Offset
	if !l.streaming {
		want, into = "+FULLRESYNC %s %d", append(into, &l.Offset)
	}
	if _, err := fmt.Sscanf(reply, want, into...); err != nil {
		return fmt.Errorf("unexpected reply to PSYNC: %.80q", reply)
	}
	return nil
}

// replconfCommand returns the REPLCONF handshake. Its address and port are placeholders.
//
// It sends Valkey the source's own version. Without one, Valkey 9 writes an older RDB format, and
// aborts the snapshot at the first key that this format cannot hold. Redis and Valkey 7 reject the
// option.
func replconfCommand(source redis.Info) []string {
	args := []string{"REPLCONF", "listening-port", "1", "ip-address", redis.BackupHost, "capa", "eof", "capa", "psync2"}
	if source.Engine == fleet.EngineValkey && !strings.HasPrefix(source.Version, "7.") {
		args = append(args, "version", source.Version)
	}
	return args
}

func (l *link) call(args ...string) error {
	if _, err := l.conn.Write(resp.Command(args...)); err != nil {
		return err
	}
	if _, err := l.reply(); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return nil
}

func (l *link) reply() (string, error) {
	for {
		line, err := l.in.ReadSlice('\n')
		switch text := strings.TrimSpace(string(line)); {
		case err != nil:
			return "", err
		case strings.HasPrefix(text, "-"):
			return "", fmt.Errorf("refused: %.200s", text[1:])
		case text != "":
			return text, nil
		}
	}
}

var errPromoted = errors.New("it was promoted, and backups are not taken from a master")

func (l *link) promoted(p redis.Point) bool { return p.Role != fleet.RoleReplica && !l.bridge }

// watch keeps the link alive, and closes it if the source becomes unsuitable. The engine also
// closes it on promotion, unless that happened just before the PSYNC.
func (l *link) watch() {
	for lastSeen := time.Now(); ; {
		// Acknowledge offset 0, so that WAIT never counts a backup as a replica. Skip snapshot
		// links: the source closes them, and a write would then discard unread data. Skip masters,
		// which would count the link toward min-replicas-to-write.
		if l.streaming && !l.bridge {
			_, _ = l.conn.Write(resp.Command("REPLCONF", "ACK", "0")) // the reader detects failures
		}
		p, err := l.source.Point(l.ctx, 0)
		switch {
		case err != nil && time.Since(lastSeen) > readTimeout:
			l.leave(err)
		case err != nil: // it may be forking
		case l.promoted(p):
			l.leave(errPromoted)
		case p.Ending:
			l.leave(errors.New("it is being stopped"))
		case !p.LinkUp && l.streaming && !l.bridge:
			l.leave(errors.New("its link to its master went down"))
		default:
			lastSeen = time.Now()
		}
		if ctxtime.Sleep(l.ctx, watchInterval) != nil {
			return
		}
	}
}

// snapshot copies a full sync payload, which is length-prefixed or ends with a marker.
func (l *link) snapshot(to io.Writer) error {
	line, err := l.reply()
	if err != nil {
		return err
	}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) == 40 {
		err = copyUntil(to, l.in, []byte(mark))
	} else if length, bad := strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64); bad == nil {
		_, err = io.CopyN(to, l.in, length)
	} else {
		err = fmt.Errorf("unexpected snapshot header %.80q", line)
	}
	return err
}

// copyUntil leaves what follows the mark unread.
func copyUntil(to io.Writer, in *bufio.Reader, mark []byte) error {
	for {
		if _, err := in.Peek(len(mark)); err != nil {
			return err
		}
		have, _ := in.Peek(in.Buffered())
		sure, _, found := bytes.Cut(have, mark)
		if !found {
			sure = have[:len(have)-len(mark)+1]
		}
		if _, err := to.Write(sure); err != nil {
			return err
		}
		_, _ = in.Discard(len(sure)) // already buffered
		if found {
			_, err := in.Discard(len(mark))
			return err
		}
	}
}

// fail replaces a read error with the underlying cause.
func (l *link) fail(err error) error {
	if err == nil || errors.Is(err, errLocal) {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("it closed the connection; see its log")
		if p, failed := l.source.Point(l.ctx, 0); failed == nil && l.promoted(p) {
			err = errPromoted
		}
	}
	return fmt.Errorf("the replica at %s: %w", l.source.Addr(), cmp.Or(context.Cause(l.ctx), err))
}

func (l *link) close() {
	l.leave(nil)
	_ = l.conn.Close() // nothing to flush
	l.watcher.Wait()
}

// idleTimeoutReader is a reader with an idle timeout.
type idleTimeoutReader struct{ conn net.Conn }

func (r idleTimeoutReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}
