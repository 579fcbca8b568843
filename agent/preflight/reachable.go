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

// dialOutcome is the outcome of a connection attempt.
type dialOutcome string

const (
	// answered means the connection was accepted.
	answered dialOutcome = "listens"
	// greeted means the intended node's preflight answered. Only this confirms the path end to end.
	greeted dialOutcome = "greeted"
	// refused means nothing is listening, or a firewall rejects rather than drops the packets.
	refused dialOutcome = "refused"
	// silent means a timeout: a firewall drops the packets or the host is down.
	silent dialOutcome = "silent"
	// stranger means a different node's preflight answered.
	stranger dialOutcome = "stranger"
	// failed covers other errors, such as a failed lookup.
	failed dialOutcome = "failed"
)

// portProbe is the result of probing a peer's port.
type portProbe struct {
	node   string
	at     string
	port   int
	answer dialOutcome
	// detail is the greeting's node, or the error.
	detail string
}

const (
	dialTimeout = 2 * time.Second
	// dialRetry is the retry interval for refused ports under Input.Listen.
	dialRetry = 200 * time.Millisecond
	// maxDials limits concurrent connection attempts.
	maxDials = 32
)

func gatherReachable(ctx context.Context, in *Input) ([]portProbe, error) {
	ways := in.peerPorts()
	var wait sync.WaitGroup
	slots := make(chan struct{}, maxDials)
	for i := range ways {
		wait.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			in.probePort(ctx, &ways[i])
		})
	}
	wait.Wait()
	return ways, nil
}

// peerPorts returns the distinct ports of all peers with a known address.
func (in *Input) peerPorts() []portProbe {
	var ways []portProbe
	for _, p := range in.Plan.Peers {
		for _, port := range p.Ports {
			at := net.JoinHostPort(p.Host, strconv.Itoa(port))
			if p.Host != "" && !slices.ContainsFunc(ways, func(w portProbe) bool { return w.at == at }) {
				ways = append(ways, portProbe{node: p.Node, at: at, port: port})
			}
		}
	}
	return ways
}

// probePort probes w, retrying a refused connection until Input.Listen elapses, because the peer's
// preflight may start later.
func (in *Input) probePort(ctx context.Context, w *portProbe) {
	until := time.Now().Add(in.Listen)
	for {
		in.dial(ctx, w)
		if w.answer != refused || !time.Now().Before(until) {
			return
		}
		if ctxtime.Sleep(ctx, dialRetry) != nil {
			return
		}
	}
}

func (in *Input) dial(ctx context.Context, w *portProbe) {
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
		w.answer, w.detail = failed, err.Error()
	}
}

// greeting reads the peer's greeting into w. Redis sends none, in which case w is unchanged.
func (in *Input) greeting(c net.Conn, w *portProbe) {
	_ = c.SetReadDeadline(time.Now().Add(max(dialTimeout, in.timeout) / 2)) // an error surfaces in the read
	line, _ := bufio.NewReader(c).ReadString('\n')
	fields := strings.Fields(line)
	if len(fields) != 3 || fields[0] != greetingPrefix {
		return
	}
	w.detail = fields[2]
	if fields[1] == in.greetingFleet() && fields[2] == w.node {
		w.answer = greeted
	} else {
		w.answer = stranger
	}
}

func checkReachable(in *Input, ways []portProbe) Finding {
	unknown := in.unknownPeers()
	if len(ways) == 0 && len(unknown) == 0 {
		if len(in.Plan.Instances) == 0 {
			return in.unplanned()
		}
		return none("this node's groups have no instances on other nodes")
	}
	v := newReachability(in, ways)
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
