package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestCheckMaxmemory(t *testing.T) {
	for spec, want := range map[string]string{
		"":                           "NoMaxmemory",
		"config: {maxmemory: 0}":     "NoMaxmemory",
		"config: {maxmemory: 256mb}": "",
		"config: {MaxMemory: 192mb}, resources: {limits: {memory: 256Mi}}": "",
		"config: {maxmemory: 2gb}, resources: {limits: {memory: 128Mi}}":   "MaxmemoryAboveLimit",
		"config: {maxmemory: 8gb}":                                         "MaxmemoryAboveVolume",
		"config: {maxmemory: 900mb}":                                       "MaxmemoryAboveVolume",
		"config: {maxmemory: 900mb, appendonly: no, save: ''}":             "",
	} {
		g := parse(t, spec)
		if got, message := g.checkMaxmemory(g.memoryLimit(), 0); got != want {
			t.Errorf("%s: got %q (%s), want %q", spec, got, message, want)
		}
	}
	for limit, want := range map[int64]int64{0: 0, 64: 16, 128: 64, 160: 96, 1000: 600} {
		if got := maxmemoryFor(limit<<20) >> 20; got != want {
			t.Errorf("a limit of %d MiB gives %d, want %d", limit, got, want)
		}
	}
}

func TestChosenMaxmemoryIsChecked(t *testing.T) {
	for spec, want := range map[string]string{"": "", "config: {maxmemory: 0}": "NoMaxmemory"} {
		if got, message := parse(t, spec).checkMaxmemory(0, 256<<20); got != want {
			t.Errorf("%q: got %q (%s), want %q", spec, got, message, want)
		}
	}
}

func TestNextMaxmemory(t *testing.T) {
	for name, c := range map[string]struct{ limit, podLimit, applied, want int64 }{
		"a new group":                      {1000, 0, 0, 600},
		"before the rollout of more":       {4000, 1000, 600, 600},
		"after it":                         {4000, 4000, 600, 2400},
		"more, in place of an own setting": {4000, 1000, 750, 750},
		"less":                             {500, 1000, 600, 300},
		"no limit":                         {0, 1000, 600, 0},
	} {
		if got := nextMaxmemory(c.limit<<20, c.podLimit<<20, c.applied<<20) >> 20; got != c.want {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.want)
		}
	}
}

func TestBadTemplateStaysAtTheCanary(t *testing.T) {
	for states, want := range map[string]bool{
		"new:down old:ready old:down":  true,
		"new:ready old:ready old:down": false,
		"old:ready old:ready old:down": false,
		"new:down old:down old:down":   false, // the new template may be the repair
	} {
		var members []*member
		for text := range strings.FieldsSeq(states) {
			revision, state, _ := strings.Cut(text, ":")
			m := &member{}
			m.set.Spec.Template.Annotations = map[string]string{annotationRevision: revision}
			if state == "ready" {
				m.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			}
			members = append(members, m)
		}
		if got := mayBeBroken(members, "new"); got != want {
			t.Errorf("%s: got %t", states, got)
		}
	}
}

// The value is that of release 0.3.0. Another one would restart every member when the operator is upgraded.
func TestRevisionOfAnUnchangedResource(t *testing.T) {
	g := parse(t, "resources: {limits: {memory: 1Gi}}, inheritedMetadata: {labels: {team: a}}")
	if got, want := g.revision(), hash(g.Spec.Image, g.Spec.Resources, g.Spec.PodTemplate); got != want {
		t.Errorf("the revision is %s, want %s", got, want)
	}
}

func TestChooseSwitchover(t *testing.T) {
	a := fleet.Assessment{Master: &fleet.MasterStatus{Node: "a"},
		Replicas: []fleet.ReplicaStatus{{Node: "b", Link: "up"}, {Node: "c", Link: "up"}, {Node: "d", Link: "down"}}}
	for _, c := range []struct{ cordoned, staying, want string }{
		{"a", "b c d", "a>"}, {"b", "a c d", ">"}, {"a b", "c d", "a>c"}, {"a b c", "d", ">"},
	} {
		if from, to := chooseSwitchover(a, strings.Fields(c.cordoned), strings.Fields(c.staying)); from+">"+to != c.want {
			t.Errorf("with %s cordoned: got %s>%s, want %s", c.cordoned, from, to, c.want)
		}
	}
}

// oneService has only a member's Service, at 127.0.0.1.
type oneService struct{ client.Reader }

func (oneService) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	into.(*corev1.ServiceList).Items = []corev1.Service{{Spec: corev1.ServiceSpec{ClusterIP: "127.0.0.1"}}}
	return nil
}

func TestOnlyOwnServicesAreReached(t *testing.T) {
	g, s, store := parse(t, ""), services{oneService{}}, devconsul.New(devconsul.Options{NoChecks: true})
	defer store.Close()
	handler, keys := s.withOwnRoutes(g, store), fleet.KeysOf(g.Name)
	for host, want := range map[string]int{"127.0.0.1": http.StatusOK, "127.0.0.2": http.StatusServiceUnavailable} {
		route, _ := json.Marshal(fleet.Route{Format: fleet.Format, Group: g.Name,
			Servers: []fleet.Member{{Addr: fleet.Addr{Host: host, Port: 6379}}}})
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v1/kv/"+keys.Route(g.Name), bytes.NewReader(route)))
		w := httptest.NewRecorder()
		if handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/kv/"+keys.Routes()+"?recurse", nil)); w.Code != want {
			t.Errorf("a route to %s: status %d, want %d: %s", host, w.Code, want, w.Body)
		}
	}
	_, err := memberDialer{s, g}.DialContext(t.Context(), "tcp", "127.0.0.2:1")
	if !strings.Contains(fmt.Sprint(err), "not the address of a member's Service") {
		t.Errorf("dialing another address: %v", err)
	}
}
