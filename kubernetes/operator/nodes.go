package operator

import (
	"context"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"
)

// indexNode is the index of cached pods by their node.
const indexNode = "spec.nodeName"

// nodes caches the zone and the cordon of each Node. It is separate from the manager's cache, which would keep an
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
	return &corev1.Node{Spec: corev1.NodeSpec{Unschedulable: n.Spec.Unschedulable}, ObjectMeta: metav1.ObjectMeta{
		Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion,
		Labels: map[string]string{corev1.LabelTopologyZone: zoneOf(n)}}}, nil
}

func zoneOf(n *corev1.Node) string { return n.Labels[corev1.LabelTopologyZone] }

// get returns a Node, or nil if it is not known.
func (n *nodes) get(name string) *corev1.Node {
	obj, _, _ := n.informer.GetStore().GetByKey(name) // nil on failure
	node, _ := obj.(*corev1.Node)
	return node
}

// nodeChanges reconciles the resources with a pod on a Node that appears, or whose zone or cordon changes.
func (o *operator) nodeChanges() source.Source {
	changed := predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		was, is := e.ObjectOld.(*corev1.Node), e.ObjectNew.(*corev1.Node)
		return was.Spec.Unschedulable != is.Spec.Unschedulable || zoneOf(was) != zoneOf(is)
	}}
	return &source.Informer{Informer: o.nodes.informer, Handler: handler.EnqueueRequestsFromMapFunc(o.groupsOnNode),
		Predicates: []predicate.Predicate{changed}}
}

func (o *operator) groupsOnNode(ctx context.Context, node client.Object) (groups []reconcile.Request) {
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
