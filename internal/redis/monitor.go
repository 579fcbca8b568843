package redis

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// monitorLimits end MONITOR, whichever is reached first. It slows the server, which also keeps unread output in memory.
type monitorLimits struct {
	window   time.Duration
	commands int
	bytes    int64
}

// monitored is a command in the output of MONITOR.
type monitored struct {
	// at is the server's time in seconds.
	at      float64
	db      int
	address string
	args    []string
}

// monitor passes a server's commands to visit, and returns the seconds that they cover.
func (n Network) monitor(ctx context.Context, addr fleet.Addr, password string, limit monitorLimits, visit func(monitored)) (float64, error) {
	conn, _ := n.dialOnce(ctx, "tcp", addr.String())
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// The second HELLO is the first command in the output. It marks the start, and identifies this connection.
	hello := resp.Command(n.hello(password)...)
	_, err := conn.Write(slices.Concat(hello, resp.Command("MONITOR"), hello))
	began, quitAt := time.Now(), make(chan time.Time, 1)
	defer time.AfterFunc(limit.window, func() {
		quitAt <- time.Now()
		_, _ = conn.Write(resp.Command("QUIT")) // a failure also ends the read
	}).Stop()
	output := &io.LimitedReader{R: conn, N: limit.bytes}
	var first, last float64
	for lines := bufio.NewReader(output); err == nil && limit.commands > 0; {
		var line string
		if line, err = lines.ReadString('\n'); strings.HasPrefix(line, "-") {
			err = errors.New(strings.TrimSpace(line[1:]))
		} else if strings.HasPrefix(line, "$") { // a string in the reply to HELLO
			_, err = lines.ReadString('\n')
		} else if m, ok := parseMonitored(line); ok && m.args[0] != "QUIT" { // which may be that of another sample
			first, last = cmp.Or(first, m.at), m.at
			limit.commands--
			visit(m)
		}
	}
	switch {
	case limit.commands == 0 || output.N == 0:
		return max(last-first, time.Millisecond.Seconds()), nil
	case errors.Is(err, io.EOF) && len(quitAt) > 0:
		return (<-quitAt).Sub(began).Seconds(), nil
	case ctx.Err() != nil:
		err = ctx.Err()
	}
	return 0, fmt.Errorf("MONITOR on %s: %w", addr, err)
}

// parseMonitored parses a line such as `+1700000000.123456 [0 10.0.0.1:5000] "get" "k"`, which may be cut short.
func parseMonitored(line string) (m monitored, ok bool) {
	head, rest, _ := strings.Cut(line, `] "`)
	at, source, _ := strings.Cut(strings.TrimPrefix(head, "+"), " [")
	db, address, ok := strings.Cut(source, " ")
	m.at, _ = strconv.ParseFloat(at, 64)
	m.db, _ = strconv.Atoi(db)
	m.address = strings.Clone(address)
	if strings.HasPrefix(address, "unix:") {
		m.address = traffic.UnixSocket
	}
	var err error
	if m.args, err = fleet.SplitArgs(`"` + rest); err != nil {
		m.args, _ = fleet.SplitArgs(`"` + rest + `…"`)
	}
	return m, ok && rest != "" && len(m.args) > 0
}
