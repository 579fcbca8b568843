package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const reasonSharedNode = "SharedNode"

// The scheduler adds up the weights of anti-affinity terms, of which one can have at most fullWeight. In a cluster,
// the other shards' members have shardWeight, so that one copy of the same shard outweighs several of them.
const fullWeight, shardWeight = 100, 10

// spread prefers different nodes and zones for pods with the template's labels. It is no requirement, so that a group
// also runs on a cluster of one node.
func spread(t *corev1.PodTemplateSpec, weight int32) {
	peers := &metav1.LabelSelector{MatchLabels: maps.Clone(t.Labels)}
	avoid(&t.Spec, weight, peers, corev1.LabelHostname)
	t.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{
		{MaxSkew: 1, TopologyKey: corev1.LabelTopologyZone, WhenUnsatisfiable: corev1.ScheduleAnyway, LabelSelector: peers}}
}

// separateCopies prefers nodes, and then zones, without another copy of the member's shard. It selects the copies by
// name, because a label for the shard would have to be in the StatefulSet's selector, which cannot change.
func (g group) separateCopies(pod *corev1.PodSpec, member string) {
	others := slices.DeleteFunc(g.copiesOf(member), func(m string) bool { return m == member })
	if len(others) == 0 {
		return
	}
	copies := &metav1.LabelSelector{MatchLabels: g.labels(componentMember),
		MatchExpressions: []metav1.LabelSelectorRequirement{{Key: labelMember, Operator: metav1.LabelSelectorOpIn, Values: others}}}
	// The term for nodes is repeated so that a separate node outweighs a separate zone.
	avoid(pod, fullWeight, copies, corev1.LabelHostname, corev1.LabelHostname, corev1.LabelHostname, corev1.LabelTopologyZone)
}

// copiesOf returns the members of a member's shard, or none unless the group is a cluster that has placed it.
func (g group) copiesOf(member string) []string {
	for _, s := range cmp.Or(g.layout, &fleet.Layout{}).Shards {
		var copies []string
		for _, m := range s.Members {
			copies = append(copies, m.Node)
		}
		if slices.Contains(copies, member) {
			return copies
		}
	}
	return nil
}

func avoid(pod *corev1.PodSpec, weight int32, pods *metav1.LabelSelector, topologyKeys ...string) {
	preferred := &antiAffinityOf(pod).PreferredDuringSchedulingIgnoredDuringExecution
	for _, key := range topologyKeys {
		*preferred = append(*preferred, corev1.WeightedPodAffinityTerm{
			Weight: weight, PodAffinityTerm: corev1.PodAffinityTerm{LabelSelector: pods, TopologyKey: key}})
	}
}

// requireSeparateNodes keeps a pod off the nodes of pods with these labels, in addition to its other rules.
func requireSeparateNodes(pod *corev1.PodSpec, labels map[string]string) {
	required := &antiAffinityOf(pod).RequiredDuringSchedulingIgnoredDuringExecution
	*required = append(*required, corev1.PodAffinityTerm{
		LabelSelector: &metav1.LabelSelector{MatchLabels: labels}, TopologyKey: corev1.LabelHostname})
}

func antiAffinityOf(pod *corev1.PodSpec) *corev1.PodAntiAffinity {
	pod.Affinity = cmp.Or(pod.Affinity, &corev1.Affinity{})
	pod.Affinity.PodAntiAffinity = cmp.Or(pod.Affinity.PodAntiAffinity, &corev1.PodAntiAffinity{})
	return pod.Affinity.PodAntiAffinity
}

// checkSpread returns the condition Spread of a serving group. A member reports its node as its zone.
func (p *pass) checkSpread(ctx context.Context, a fleet.Assessment) metav1.Condition {
	on := map[string][]string{}
	for _, member := range slices.Sorted(maps.Keys(p.state.Reports)) {
		if r := p.state.Reports[member]; r.Alive && r.Report.Zone != "" && len(r.Report.Instances) > 0 {
			on[r.Report.Zone] = append(on[r.Report.Zone], member)
		}
	}
	pods := p.listPods(ctx, p.g.labels(componentMember))
	for _, node := range slices.Sorted(maps.Keys(on)) {
		if len(pods) > 0 && len(on[node]) > 1 && (len(on) == 1 || slices.Contains(a.Indispensable, "zone "+node)) {
			return metav1.Condition{Type: v1alpha1.Spread, Status: metav1.ConditionFalse, Reason: reasonSharedNode,
				Message: fmt.Sprintf("%s run on node %s, and the group would not survive its loss; %s", text.List(on[node]),
					node, p.g.spreadAdvice(a, on, node, p.nodes.usableBy(&pods[0].Spec), p.nodes.forbidden.Load()))}
		}
	}
	return metav1.Condition{Type: v1alpha1.Spread, Status: metav1.ConditionTrue, Reason: "Spread",
		Message: "no node has too many members"}
}

// spreadAdvice says how to relieve a crowded node. on has the members by node.
func (g group) spreadAdvice(a fleet.Assessment, on map[string][]string, crowded string, usable []string, unknown bool) string {
	if unknown {
		usable = []string{"another node, if there is one"}
	}
	member, to := chooseMove(shardsOf(a), on, crowded, usable)
	switch {
	case member != "":
		return fmt.Sprintf("there is room on %s, so run: kubectl delete -n %s pod/%s (if its volume cannot move there, "+
			"delete pvc/%s with it)", to, g.Namespace, podOf(member), g.claimOf(member).Name)
	case g.isCluster() && len(on) >= 3:
		return "the coordinator is moving masters to other nodes"
	}
	return "no other node can take a member, so add or uncordon a node"
}

// chooseMove returns a member, preferably a replica, and a node with fewer copies of its shard. If there is none, it
// settles for a node without members.
func chooseMove(shards []shardMembers, on map[string][]string, crowded string, usable []string) (member, to string) {
	for _, toEmpty := range []bool{false, true} {
		for _, s := range shards {
			copiesOn := func(node string) []string {
				return slices.DeleteFunc(slices.Clone(s.all), func(m string) bool { return !slices.Contains(on[node], m) })
			}
			here := copiesOn(crowded)
			for _, node := range usable {
				if len(copiesOn(node)) < len(here)-1 || toEmpty && len(here) > 0 && len(on[node]) == 0 {
					return here[len(here)-1], node
				}
			}
		}
	}
	return "", ""
}

// shardMembers lists the members of a shard or a Sentinel group, beginning with the master.
type shardMembers struct {
	// current has the master and the replicas that are in sync with it.
	all, current []string
}

func shardsOf(a fleet.Assessment) (shards []shardMembers) {
	for _, status := range append(slices.Clip(a.Shards), fleet.ShardStatus{Master: a.Master, Replicas: a.Replicas}) {
		var s shardMembers
		if m := status.Master; m != nil {
			s.all, s.current = []string{m.Node}, []string{m.Node}
		}
		for _, r := range status.Replicas {
			s.all = append(s.all, r.Node)
			if status.Master != nil && r.Link == "up" {
				s.current = append(s.current, r.Node)
			}
		}
		if len(s.all) > 0 {
			shards = append(shards, s)
		}
	}
	return shards
}
