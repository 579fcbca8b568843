package operator

import (
	"net"
	"strconv"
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
	answered := []pingResult{pingAnswered, pingAnswered, pingAnswered}
	const noAOF = "config: {appendonly: 'no'}"
	for name, c := range map[string]struct {
		spec        string
		pings       []pingResult // 10 s apart
		agentOnline bool
		hung        string
		short       bool
	}{
		"the container hangs":            {pings: silent, hung: serverProcess, short: true},
		"the server hangs":               {pings: silent, agentOnline: true, hung: serverProcess, short: true},
		"the server may still save":      {spec: noAOF, pings: silent, agentOnline: true, hung: serverProcess},
		"no agent would have it save":    {spec: noAOF, pings: silent, hung: serverProcess, short: true},
		"a slow command":                 {pings: silent[:2]},
		"two slow commands":              {pings: []pingResult{pingTimedOut, pingAnswered, pingTimedOut, pingTimedOut}, agentOnline: true},
		"only the agent hangs":           {pings: answered, hung: agentProcess, short: true},
		"the agent may recover and save": {spec: noAOF, pings: answered, hung: agentProcess},
		"the agent is slow":              {pings: answered[:2]},
		"a replica syncs":                {pings: answered, agentOnline: true},
		"the agent reports no server":    {pings: refused, agentOnline: true},
		"no server, and the agent hangs": {pings: refused, hung: serverProcess, short: true},
	} {
		var m *member
		var silentSince map[process]time.Time
		for n, result := range c.pings {
			m = &member{mayHang: true, ping: result, agentOnline: c.agentOnline}
			silentSince = markHung([]*member{m}, silentSince, time.Unix(10*int64(n), 0))
		}
		if short := len(parse(t, c.spec).stopOptions(m)) > 0; m.hung != c.hung || short != c.short {
			t.Errorf("%s: hung is %q, and a short grace period is %t", name, m.hung, short)
		}
	}
}

func TestServersThatRespondAreReplacedOneAtATime(t *testing.T) {
	ready := member{agentOnline: true}
	ready.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	stopping := ready
	stopping.pod.DeletionTimestamp = &metav1.Time{}
	agentHangs, allHangs, syncs := member{mayHang: true}, member{mayHang: true, ping: pingTimedOut}, member{agentOnline: true}
	for name, c := range map[string]struct {
		// before is the state 20 s ago, if it differs.
		before, now []member
		want        [3]string
	}{
		"the others are ready":  {now: []member{ready, agentHangs, ready}, want: [3]string{1: agentProcess}},
		"all agents hang":       {now: []member{agentHangs, agentHangs, agentHangs}, want: [3]string{agentProcess}},
		"another member syncs":  {now: []member{agentHangs, ready, syncs}},
		"another member stops":  {now: []member{stopping, agentHangs, ready}},
		"another server hangs":  {now: []member{agentHangs, allHangs, ready}, want: [3]string{1: serverProcess}},
		"another agent is slow": {before: []member{ready, agentHangs, ready}, now: []member{agentHangs, agentHangs, ready}},
		"all servers are slow once": {before: []member{agentHangs, agentHangs, agentHangs}, now: []member{allHangs, allHangs, allHangs},
			want: [3]string{agentProcess}},
	} {
		if c.before == nil {
			c.before = c.now
		}
		var got [3]string
		var silentSince map[process]time.Time
		for n, states := range [][]member{c.before, c.now} {
			var members []*member
			for i, m := range states {
				m.pod.UID = types.UID(strconv.Itoa(i))
				members = append(members, &m)
			}
			silentSince = markHung(members, silentSince, time.Unix(20*int64(n), 0))
			for i, m := range members {
				got[i] = m.hung
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
