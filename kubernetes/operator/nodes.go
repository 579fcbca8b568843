package operator

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// indexNode is the index of cached pods by their node.
const indexNode = "spec.nodeName"

// nodes caches the labels, taints and cordon of each Node. It is separate from the manager's cache, which would keep an
// operator from starting if it may not read Nodes.
type nodes struct {
	informer toolscache.SharedIndexInformer
	// forbidden is set while the API server denies the requests.
	forbidden atomic.Bool
}

func newNodes(api corev1client.NodeInterface) *nodes {
	n := &nodes{}
	n.informer = toolscache.NewSharedIndexInformer(&toolscache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			list, err := api.List(ctx, o)
			n.forbidden.Store(apierrors.IsForbidden(err))
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			w, err := api.Watch(ctx, o)
			n.forbidden.Store(apierrors.IsForbidden(err))
			return w, err
		},
	}, &corev1.Node{}, 0, nil)
	_ = n.informer.SetTransform(reduceNode) // fails only after the start
	return n
}

// reduceNode reduces a cached Node to what the operator reads.
func reduceNode(obj any) (any, error) {
	n, isNode := obj.(*corev1.Node)
	if !isNode {
		return obj, nil
	}
	return &corev1.Node{Spec: corev1.NodeSpec{Unschedulable: n.Spec.Unschedulable, Taints: n.Spec.Taints},
		ObjectMeta: metav1.ObjectMeta{Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion, Labels: n.Labels}}, nil
}

func zoneOf(n *corev1.Node) string { return n.Labels[corev1.LabelTopologyZone] }

// get returns a Node, or nil if it is not known.
func (n *nodes) get(name string) *corev1.Node {
	obj, _, _ := n.informer.GetStore().GetByKey(name) // nil on failure
	node, _ := obj.(*corev1.Node)
	return node
}

// isLost reports whether Kubernetes has lost contact with a node.
func (n *nodes) isLost(name string) bool {
	node := n.get(name)
	return node != nil && slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable })
}

// usableBy returns the sorted names of the nodes whose cordon, labels and taints admit a pod.
func (n *nodes) usableBy(spec *corev1.PodSpec) (names []string) {
	affinity := nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: *spec})
	for _, obj := range n.informer.GetStore().List() {
		node := obj.(*corev1.Node)
		repels := func(taint corev1.Taint) bool {
			tolerates := func(t corev1.Toleration) bool { return t.ToleratesTaint(logr.Discard(), &taint, true) }
			return taint.Effect != corev1.TaintEffectPreferNoSchedule && !slices.ContainsFunc(spec.Tolerations, tolerates)
		}
		if matches, _ := affinity.Match(node); matches && !node.Spec.Unschedulable && !slices.ContainsFunc(node.Spec.Taints, repels) {
			names = append(names, node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// nodeChanges reconciles the resources that are affected by a Node that appears, or whose zone, cordon or taints change.
func (o *operator) nodeChanges() source.Source {
	changed := predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		was, is := e.ObjectOld.(*corev1.Node), e.ObjectNew.(*corev1.Node)
		return was.Spec.Unschedulable != is.Spec.Unschedulable || zoneOf(was) != zoneOf(is) ||
			!equality.Semantic.DeepEqual(was.Spec.Taints, is.Spec.Taints)
	}}
	return &source.Informer{Informer: o.nodes.informer, Handler: handler.EnqueueRequestsFromMapFunc(o.groupsAffectedBy),
		Predicates: []predicate.Predicate{changed}}
}

// groupsAffectedBy returns the resources that have a pod on a Node, or that need another node.
func (o *operator) groupsAffectedBy(ctx context.Context, node client.Object) (groups []reconcile.Request) {
	var all v1alpha1.RedisGroupList
	_ = o.cached.List(ctx, &all, client.UnsafeDisableDeepCopy) // empty on failure
	for i := range all.Items {
		if g := &all.Items[i]; meta.IsStatusConditionFalse(g.Status.Conditions, v1alpha1.Spread) {
			groups = append(groups, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(g)})
		}
	}
	var pods corev1.PodList
	onNode := client.MatchingFields{indexNode: node.GetName()}
	_ = o.cached.List(ctx, &pods, onNode, client.UnsafeDisableDeepCopy) // empty on failure
	for i := range pods.Items {
		id := client.ObjectKey{Namespace: pods.Items[i].Namespace, Name: pods.Items[i].Labels[labelInstance]}
		groups = append(groups, reconcile.Request{NamespacedName: id})
	}
	return groups
}

func nodeOfPod(pod client.Object) []string { return []string{pod.(*corev1.Pod).Spec.NodeName} }
