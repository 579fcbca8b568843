// Package operator turns each RedisGroup into Kubernetes objects and a fleet of one group, and the group's health into
// conditions. It runs the fleet's store and coordinator, and decides no roles itself.
package operator

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/sirupsen/logrus"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	ctrl "sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
	"github.com/redfleet/redfleet/kubernetes/store"
)

// Options configures the operator.
type Options struct {
	// Image is redfleet's image, for proxies and init containers.
	Image string
	// OwnNamespace holds the operator's Lease and certificate.
	OwnNamespace string
	// ClusterDomain ends the full names of Services.
	ClusterDomain string
	// StoreAddress is the host:port at which pods reach the operator.
	StoreAddress string
	// PodIP is where the standby probes this operator while it leads. If it is empty, the Lease has to expire.
	PodIP string
	// Namespaces limits the operator to these. It is empty for all.
	Namespaces []string
	Log        logrus.FieldLogger
}

// operator is shared by all reconciliations.
type operator struct {
	Options
	// cached reads from the cache, which has only the operator's own objects and the metadata of Secrets.
	cached, live client.Client
	events       events.EventRecorder
	fleets       *fleets
	nodes        *nodes
	secrets      secrets
	ca           []byte
}

// Run runs the operator until ctx is done or it loses its Lease.
func Run(ctx context.Context, config *rest.Config, options Options) error {
	types := runtime.NewScheme()
	v1alpha1.AddToScheme(types)
	if err := scheme.AddToScheme(types); err != nil {
		return err
	}
	all := cache.ByObject{Label: labels.Everything()}
	var namespaces map[string]cache.Config
	if len(options.Namespaces) > 0 {
		namespaces = map[string]cache.Config{}
	}
	for _, name := range options.Namespaces {
		namespaces[name] = cache.Config{}
	}
	pod, err := os.Hostname()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	lock, err := newLeaseLock(config, options, pod, stop)
	if err != nil {
		return err
	}
	m, err := ctrl.New(config, ctrl.Options{
		Scheme: types, HealthProbeBindAddress: ":" + healthPort,
		LeaderElection: true, LeaderElectionID: manager, LeaderElectionReleaseOnCancel: true,
		LeaderElectionResourceLockInterface: lock, RetryPeriod: new(leasePollInterval), RenewDeadline: new(renewDeadline),
		Cache: cache.Options{
			DefaultLabelSelector: labels.SelectorFromSet(labels.Set{labelManager: manager}), DefaultTransform: cache.TransformStripManagedFields(),
			DefaultNamespaces: namespaces,
			ByObject:          map[client.Object]cache.ByObject{&v1alpha1.RedisGroup{}: all, &corev1.Secret{}: all},
		},
	})
	if err != nil {
		return err
	}
	o := &operator{Options: options, cached: m.GetClient(), events: m.GetEventRecorder(manager)}
	if o.live, err = client.New(config, client.Options{Scheme: types, Mapper: m.GetRESTMapper()}); err != nil {
		return err
	}
	o.secrets.cached, o.secrets.live = o.cached, o.live
	core, err := corev1client.NewForConfig(config)
	if err != nil {
		return err
	}
	o.nodes = newNodes(core.Nodes())
	go o.nodes.informer.RunWithContext(ctx)
	host, port, err := net.SplitHostPort(o.StoreAddress)
	if err != nil {
		return err
	}
	pair, ca, err := store.Certificate(ctx, o.live, client.ObjectKey{Namespace: o.OwnNamespace, Name: manager + "-store"}, host)
	if err != nil {
		return err
	}
	changes := make(chan event.GenericEvent)
	o.ca, o.fleets = ca, &fleets{client: o.live, services: services{o.cached}, log: o.Log, changed: func(id client.ObjectKey) {
		var g v1alpha1.RedisGroup
		g.Namespace, g.Name = id.Namespace, id.Name
		select {
		case changes <- event.GenericEvent{Object: &g}:
		case <-ctx.Done():
		}
	}}
	o.fleets.lease = client.ObjectKey{Namespace: o.OwnNamespace, Name: manager}
	o.fleets.host, o.fleets.exclusiveAt = pod, func() time.Time { return lock.exclusiveAt }
	serve := ctrl.RunnableFunc(func(ctx context.Context) error {
		defer o.fleets.closeAll()
		return store.NewGateway(o.live, o.fleets.storeOf).Serve(ctx, ":"+port, pair)
	})
	for _, err := range []error{o.watch(m, changes), m.Add(serve), m.Add(ctrl.RunnableFunc(o.watchProxies)),
		m.Add(ctrl.RunnableFunc(o.labelLeader)), m.GetFieldIndexer().IndexField(ctx, &corev1.Pod{}, indexNode, nodeOfPod),
		m.AddHealthzCheck("ping", healthz.Ping), m.AddMetricsServerExtraHandler(metricsPath, o.metrics())} {
		if err != nil {
			return err
		}
	}
	return m.Start(ctx)
}

// watch reconciles a resource when it, one of its objects, password Secrets or Nodes, or its records change.
func (o *operator) watch(m ctrl.Manager, changes <-chan event.GenericEvent) error {
	edited := predicate.Or[client.Object](predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{})
	b := builder.ControllerManagedBy(m).For(&v1alpha1.RedisGroup{}, builder.WithPredicates(edited)).
		WatchesRawSource(o.nodeChanges()).
		WithOptions(controller.Options{MaxConcurrentReconciles: 8, ReconciliationTimeout: time.Minute}).
		WatchesRawSource(source.Channel(changes, &handler.EnqueueRequestForObject{})).
		WatchesMetadata(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(o.usersOfSecret))
	byLabel := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, obj client.Object) []reconcile.Request {
		return []reconcile.Request{{NamespacedName: client.ObjectKey{Namespace: obj.GetNamespace(), Name: obj.GetLabels()[labelInstance]}}}
	})
	for _, kind := range []client.Object{&appsv1.StatefulSet{}, &appsv1.Deployment{}, &corev1.Pod{}, &corev1.Service{},
		&corev1.ServiceAccount{}, &policyv1.PodDisruptionBudget{}, &batchv1.Job{}, &batchv1.CronJob{}, &corev1.PersistentVolumeClaim{}} {
		b = b.Watches(kind, byLabel)
	}
	return b.Complete(o)
}

// usersOfSecret returns the resources that write the Secret for applications, or read a password from it.
func (o *operator) usersOfSecret(ctx context.Context, s client.Object) (users []reconcile.Request) {
	var list v1alpha1.RedisGroupList
	if err := o.cached.List(ctx, &list, client.InNamespace(s.GetNamespace()), client.UnsafeDisableDeepCopy); err != nil {
		return nil // the periodic reconciliation catches up
	}
	for i := range list.Items {
		g := group{RedisGroup: &list.Items[i]}
		uses := s.GetName() == g.Name || s.GetName() == g.keySecret() || s.GetName() == g.certificates().SecretName
		for _, from := range g.passwordSecrets() {
			uses = uses || from != nil && from.Name == s.GetName()
		}
		if uses {
			users = append(users, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(g.RedisGroup)})
		}
	}
	return users
}
