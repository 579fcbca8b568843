package operator

import (
	"net"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestPing(t *testing.T) {
	for name, c := range map[string]struct {
		serve func(net.Listener)
		want  pingResult
	}{
		"a frozen process": {func(net.Listener) {}, pingTimedOut},
		"no process":       {func(l net.Listener) { l.Close() }, pingRefused},
		"a failed handshake": {func(l net.Listener) {
			go func() {
				if conn, err := l.Accept(); err == nil {
					conn.Close()
				}
			}()
		}, pingAnswered},
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		errtest.Must(t, err)
		c.serve(listener)
		if got := ping(t.Context(), listener.Addr().String()); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
		listener.Close()
	}
}

func TestOnlyOutdatedUnreadyPodsMayHang(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*corev1.Pod)
		want   bool
	}{
		"outdated and not ready":   {func(*corev1.Pod) {}, true},
		"up to date":               {func(p *corev1.Pod) { p.Annotations[annotationRevision] = "new" }, false},
		"ready, or on a lost node": {func(p *corev1.Pod) { p.Status.ContainerStatuses[0].Ready = true }, false},
		"saving before it stops":   {func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{} }, false},
		"not started":              {func(p *corev1.Pod) { p.Status.ContainerStatuses[0].State.Running = nil }, false},
	} {
		var pod corev1.Pod
		pod.Annotations, pod.Status.PodIP = map[string]string{annotationRevision: "old"}, "127.0.0.1"
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{
			{Name: "redis", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		c.change(&pod)
		if got := mayHang(&pod, "new"); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestHungMember(t *testing.T) {
	silent := []pingResult{pingTimedOut, pingTimedOut, pingTimedOut}
	refused := []pingResult{pingRefused, pingRefused, pingRefused}
	const noAOF = "config: {appendonly: 'no'}"
	for name, c := range map[string]struct {
		spec        string
		pings       []pingResult // 10 s apart
		agentOnline bool
		hung, short bool
	}{
		"the container hangs":            {pings: silent, hung: true, short: true},
		"the server hangs":               {pings: silent, agentOnline: true, hung: true, short: true},
		"the server may still save":      {spec: noAOF, pings: silent, agentOnline: true, hung: true},
		"no agent would have it save":    {spec: noAOF, pings: silent, hung: true, short: true},
		"a slow command":                 {pings: silent[:2]},
		"two slow commands":              {pings: []pingResult{pingTimedOut, pingAnswered, pingTimedOut, pingTimedOut}},
		"only the agent hangs":           {pings: []pingResult{pingAnswered, pingAnswered, pingAnswered}},
		"the agent reports no server":    {pings: refused, agentOnline: true},
		"no server, and the agent hangs": {pings: refused, hung: true, short: true},
	} {
		var m *member
		var silentSince map[types.UID]time.Time
		for n, result := range c.pings {
			m = &member{ping: result, agentOnline: c.agentOnline}
			silentSince = markHung([]*member{m}, silentSince, time.Unix(10*int64(n), 0))
		}
		if short := len(parse(t, c.spec).stopOptions(m)) > 0; m.hung != c.hung || short != c.short {
			t.Errorf("%s: hung is %t, and a short grace period is %t", name, m.hung, short)
		}
	}
}
