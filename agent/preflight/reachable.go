package preflight

import (
	"bufio"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// answer is the outcome of a connection attempt.
type answer string

const (
	// answered means the connection was accepted.
	answered answer = "listens"
	// greeted means the intended node's preflight answered. Only this confirms the path end to end.
	greeted answer = "greeted"
	// refused means nothing is listening, or a firewall rejects rather than drops the packets.
	refused answer = "refused"
	// silent means a timeout: a firewall drops the packets or the host is down.
	silent answer = "silent"
	// stranger means a different node's preflight answered.
	stranger answer = "stranger"
	// failed covers other errors, such as a failed lookup.
	failed answer = "failed"
)

// wayFact is the result of probing a peer's port.
type wayFact struct {
	node   string
	at     string
	port   int
	answer answer
	// said is the greeting's node, or the error.
	said string
}

const (
	dialTimeout = 2 * time.Second
	// dialAgain is the retry interval for refused ports under Input.Listen.
	dialAgain = 200 * time.Millisecond
	// mostDials limits concurrent connection attempts.
	mostDials = 32
)

func gatherReachable(ctx context.Context, in *Input) ([]wayFact, error) {
	ways := in.ways()
	var wait sync.WaitGroup
	slots := make(chan struct{}, mostDials)
	for i := range ways {
		wait.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			in.try(ctx, &ways[i])
		})
	}
	wait.Wait()
	return ways, nil
}

// ways returns the distinct ports of all peers with a known address.
func (in *Input) ways() []wayFact {
	var ways []wayFact
	for _, p := range in.Plan.Peers {
		for _, port := range p.Ports {
			at := net.JoinHostPort(p.Host, strconv.Itoa(port))
			if p.Host != "" && !slices.ContainsFunc(ways, func(w wayFact) bool { return w.at == at }) {
				ways = append(ways, wayFact{node: p.Node, at: at, port: port})
			}
		}
	}
	return ways
}

// try probes w, retrying a refused connection until Input.Listen elapses, because the peer's
// preflight may start later.
func (in *Input) try(ctx context.Context, w *wayFact) {
	until := time.Now().Add(in.Listen)
	for {
		in.dial(ctx, w)
		if w.answer != refused || !time.Now().Before(until) {
			return
		}
		if ctxtime.Sleep(ctx, dialAgain) != nil {
			return
		}
	}
}

func (in *Input) dial(ctx context.Context, w *wayFact) {
	ctx, cancel := context.WithTimeout(ctx, max(dialTimeout, in.timeout))
	defer cancel()
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", w.at)
	var timeout interface{ Timeout() bool }
	switch {
	case err == nil:
		defer func() { _ = c.Close() }()
		w.answer = answered
		if in.Listen > 0 {
			in.greeting(c, w)
		}
	case errors.Is(err, syscall.ECONNREFUSED):
		w.answer = refused
	case errors.As(err, &timeout) && timeout.Timeout(), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, context.DeadlineExceeded):
		w.answer = silent
	default:
		w.answer, w.said = failed, err.Error()
	}
}

// greeting reads the peer's greeting into w. Redis sends none, in which case w is unchanged.
func (in *Input) greeting(c net.Conn, w *wayFact) {
	_ = c.SetReadDeadline(time.Now().Add(max(dialTimeout, in.timeout) / 2)) // an error surfaces in the read
	line, _ := bufio.NewReader(c).ReadString('\n')
	fields := strings.Fields(line)
	if len(fields) != 3 || fields[0] != greetingWord {
		return
	}
	w.said = fields[2]
	if fields[1] == in.fleetWord() && fields[2] == w.node {
		w.answer = greeted
	} else {
		w.answer = stranger
	}
}

func judgeReachable(in *Input, ways []wayFact) Finding {
	unknown := in.unknownPeers()
	if len(ways) == 0 && len(unknown) == 0 {
		if len(in.Plan.Instances) == 0 {
			return in.unplanned()
		}
		return none("this node's groups have no instances on other nodes")
	}
	v := newWayVerdict(in, ways)
	switch {
	case len(v.bad) > 0:
		return fail(v.do, "%s", strings.Join(v.bad, "; "))
	case len(v.gone) > 0:
		return warn("check whether the node is down; run this again when it is back", "%s", strings.Join(v.gone, "; "))
	case len(unknown) > 0:
		return warn("specify them with --peer NODE=ADDRESS, or run this again when their agents report",
			"the addresses of %s are unknown; %s", strings.Join(unknown, ", "), v.sum())
	}
	return ok("%s", v.sum())
}

// unknownPeers returns the peers without a known address.
func (in *Input) unknownPeers() []string {
	names := map[string]bool{}
	for _, p := range in.Plan.Peers {
		if p.Host == "" {
			names[p.Node] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
