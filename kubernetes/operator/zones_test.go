package operator

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestLocate(t *testing.T) {
	n := newNodes(nil)
	for name, zone := range map[string]string{"n1": "a", "n2": "b", "unlabelled": "", "cordoned": "c"} {
		errtest.Must(t, n.informer.GetStore().Add(&corev1.Node{Spec: corev1.NodeSpec{Unschedulable: name == "cordoned"},
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelTopologyZone: zone}}}))
	}
	pod := func(name, component, node string) corev1.Pod {
		return corev1.Pod{Spec: corev1.PodSpec{NodeName: node}, ObjectMeta: metav1.ObjectMeta{Name: name,
			Labels: map[string]string{labelComponent: component, labelMember: strings.TrimSuffix(name, "-0")}}}
	}
	before := fleet.Locations{Zones: map[string]string{"m": "a", "removed": "a"}, Cordoned: []string{"m"},
		ProxyZones: map[string]string{"p": "a", "deleted": "a"}}
	for name, c := range map[string]struct {
		node      string
		forbidden bool
		want      string
	}{
		"the same node":         {node: "n1", want: "map[m:a] map[p:a] []"},
		"another zone":          {node: "n2", want: "map[m:b] map[p:b] []"},
		"no label":              {node: "unlabelled", want: "map[] map[] []"},
		"a cordoned node":       {node: "cordoned", want: "map[m:c] map[p:c] [m]"},
		"not scheduled":         {want: "map[m:a] map[] []"},
		"Nodes not read yet":    {node: "unknown", want: "map[m:a] map[p:a] [m]"},
		"Nodes may not be read": {node: "unknown", forbidden: true, want: "map[] map[] []"},
	} {
		n.forbidden.Store(c.forbidden)
		pods := []corev1.Pod{pod("m-0", componentMember, c.node), pod("p", componentProxy, c.node),
			pod("j", componentJob, "n1")}
		l := n.locate(pods, []string{"m"}, before)
		if got := fmt.Sprint(l.Zones, l.ProxyZones, l.Cordoned); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestZoneSettingsLeaveTheMembersUnchanged(t *testing.T) {
	plain := parse(t, "")
	zoned := parse(t, "preferredMaster: {zone: a}, announceZone: true, preferLocalReads: true, "+
		"trafficDistribution: PreferClose")
	want, _ := plain.statefulSet("shop-0", "192.0.2.5", 0)
	if got, err := zoned.statefulSet("shop-0", "192.0.2.5", 0); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if plain.clientService().Spec.TrafficDistribution != nil ||
		zoned.memberService("shop-0").Spec.TrafficDistribution != nil {
		t.Error("a Service has a trafficDistribution that the resource did not ask for")
	}
}

func TestCordonChoosesThePreferredMember(t *testing.T) {
	a := fleet.Assessment{Master: &fleet.MasterStatus{Node: "a"},
		Replicas: []fleet.ReplicaStatus{{Node: "b", Link: "up"}, {Node: "c", Link: "up"}, {Node: "d", Link: "up"}}}
	if _, to := chooseSwitchover(a, []string{"a", "b"}, []string{"d", "c"}); to != "d" {
		t.Errorf("the successor is %q, want d", to)
	}
}
