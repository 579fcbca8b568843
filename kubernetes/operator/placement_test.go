package operator

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// parseShards reads shards such as "ab cd", in which each letter is a member that is in sync.
func parseShards(text string) (shards []shardMembers) {
	for s := range strings.FieldsSeq(text) {
		shards = append(shards, shardMembers{all: strings.Split(s, ""), current: strings.Split(s, "")})
	}
	return shards
}

func TestChooseMove(t *testing.T) {
	for _, c := range []struct{ shards, nodes, want string }{
		{"abc", "ab c -", "b 2"},
		{"abc", "ab c", " "},
		{"abcde", "abc d e", "c 1"},
		{"ab cd ef", "abc de f", "b 1"},
		{"ab cd ef", "ace bdf", " "},
		{"ab cd ef", "ace bdf -", "a 2"},
	} {
		on, usable := map[string][]string{}, []string{}
		for i, members := range strings.Fields(c.nodes) {
			on[fmt.Sprint(i)], usable = strings.Split(strings.Trim(members, "-"), ""), append(usable, fmt.Sprint(i))
		}
		if member, to := chooseMove(parseShards(c.shards), on, "0", usable); member+" "+to != c.want {
			t.Errorf("%+v: got %s to %s", c, member, to)
		}
	}
}

func TestUsableNodes(t *testing.T) {
	n := newNodes(nil)
	dedicated := []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
	for name, spec := range map[string]corev1.NodeSpec{"plain": {}, "cordoned": {Unschedulable: true}, "tainted": {Taints: dedicated}} {
		node := &corev1.Node{Spec: spec}
		node.Name, node.Labels = name, map[string]string{"pool": name}
		errtest.Must(t, n.informer.GetStore().Add(errtest.Value(reduceNode(node))))
	}
	tolerates := []corev1.Toleration{{Key: "dedicated", Operator: corev1.TolerationOpExists}}
	for want, pod := range map[string]corev1.PodSpec{"[plain]": {}, "[plain tainted]": {Tolerations: tolerates},
		"[tainted]": {Tolerations: tolerates, NodeSelector: map[string]string{"pool": "tainted"}}} {
		if got := fmt.Sprint(n.usableBy(&pod)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestShardsChangeNoSelectorAndRestartNoPod(t *testing.T) {
	g := parse(t, "topology: cluster")
	before := errtest.Value(g.statefulSet("shop-0", "192.0.2.5", 0)).Spec
	g.layout = &fleet.Layout{Shards: []fleet.Shard{{Members: []fleet.ShardMember{{Node: "shop-0"}, {Node: "shop-4"}}}}}
	after := errtest.Value(g.statefulSet("shop-0", "192.0.2.5", 0)).Spec
	if !strings.Contains(after.Template.Spec.Affinity.String(), "[shop-4]") {
		t.Errorf("the other copy is not avoided: %v", after.Template.Spec.Affinity)
	}
	if after.Template.Spec.Affinity = before.Template.Spec.Affinity; !reflect.DeepEqual(before, after) {
		t.Errorf("more than the affinity has changed:\n%+v\n%+v", before, after)
	}
}

func TestEndangeredMembers(t *testing.T) {
	outdated := []shardMembers{{all: []string{"a", "b"}, current: []string{"a"}}}
	for _, c := range []struct {
		shards        []shardMembers
		deleted, kept string
		needed        int
		want          string
	}{
		{parseShards("abc"), "abc", "", 1, "abc"},
		{parseShards("abc"), "ab", "c", 1, ""},
		{parseShards("abc"), "ab", "c", 2, "ab"},
		{parseShards("abc"), "a", "bc", 2, ""},
		{parseShards("ab cd"), "acd", "b", 1, "cd"},
		{outdated, "a", "b", 1, "a"},
		{outdated, "b", "a", 1, ""},
	} {
		claims := claimStates{deleted: strings.Split(c.deleted, ""), kept: strings.Split(c.kept, "")}
		if got := strings.Join(claims.endangered(c.shards, c.needed), ""); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
