package operator

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A member that hangs, as at its memory limit, reports nothing and ignores SIGTERM. The kubelet restarts it only after a
// minute of failed probes and the whole grace period, so the operator tests outdated pods itself.

const (
	// hungAfter is how long a process must fail to respond, so that a slow command does not count.
	hungAfter = 15 * time.Second
	// hungStopSeconds is the grace period of a hung pod.
	hungStopSeconds = 10
)

// pingResult is a server's reaction to a request.
type pingResult int

const (
	pingAnswered pingResult = iota
	pingRefused
	pingTimedOut
)

// ping needs no credentials, because an error reply or a failed TLS handshake also shows that the server runs.
func ping(ctx context.Context, address string) pingResult {
	conn, err := (&net.Dialer{Timeout: probeInterval}).DialContext(ctx, "tcp", address)
	if err == nil {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(probeInterval))
		_, _ = io.WriteString(conn, "PING\r\n") // the read fails too
		_, err = conn.Read(make([]byte, 1))
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return pingRefused
	case os.IsTimeout(err) && ctx.Err() == nil:
		return pingTimedOut
	}
	return pingAnswered
}

// mayHang reports whether a pod has an earlier revision, and its kubelet finds it running but not ready. The container
// of a pod on a lost node stays ready.
func mayHang(pod *corev1.Pod, revision string) bool {
	c := commandStatus(pod)
	return pod.Annotations[annotationRevision] != revision && pod.DeletionTimestamp == nil && pod.Status.PodIP != "" &&
		c.State.Running != nil && !c.Ready
}

// pingOutdated tests the servers of the members that may hang.
func pingOutdated(ctx context.Context, members []*member, revision string) {
	var pinging sync.WaitGroup
	for _, m := range members {
		m.mayHang = mayHang(&m.pod, revision)
		if m.mayHang {
			pinging.Go(func() { m.ping = ping(ctx, net.JoinHostPort(m.pod.Status.PodIP, strconv.Itoa(redisPort))) })
		}
	}
	pinging.Wait()
}

// process is the server or the agent in a pod.
type process struct {
	pod  types.UID
	name string
}

// The names of the processes, as events show them.
const (
	serverProcess = "server"
	agentProcess  = "agent"
)

// markHung marks the members whose server or agent has not responded for hungAfter. It takes and returns the time since
// which each process has not responded. A server that is not running counts only if its agent, which would report that,
// is offline too.
//
// A server may still serve while its agent hangs. Such members are therefore marked one at a time, and only while all
// others are ready, as in a rollout.
func markHung(members []*member, before map[process]time.Time, now time.Time) map[process]time.Time {
	silentSince := map[process]time.Time{}
	hangs := func(p process, silent bool) bool {
		if silent {
			silentSince[p] = cmp.Or(before[p], now)
		}
		return silent && now.Sub(silentSince[p]) >= hungAfter
	}
	var next *member
	othersReady := true
	for _, m := range members {
		server := hangs(process{m.pod.UID, serverProcess}, m.ping == pingTimedOut || m.ping == pingRefused && !m.agentOnline)
		agent := hangs(process{m.pod.UID, agentProcess}, m.mayHang && !m.agentOnline)
		switch {
		case server:
			m.hung, othersReady = serverProcess, false
		case agent:
			next = cmp.Or(next, m)
		case !isReady(&m.pod):
			othersReady = false
		}
	}
	if next != nil && othersReady {
		next.hung = agentProcess
	}
	return silentSince
}

// stopOptions shortens the grace period of a hung pod. Without an AOF, it keeps the period while the agent or the server
// responds, because the other may recover in time to save the data.
func (g group) stopOptions(m *member) []client.DeleteOption {
	aof, _ := g.directive("appendonly")
	if m.hung == "" || strings.EqualFold(aof, "no") && (m.agentOnline || m.hung == agentProcess) {
		return nil
	}
	return []client.DeleteOption{client.GracePeriodSeconds(hungStopSeconds)}
}
