package operator

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/internal/fleet"
)

// probeInterval is the interval between probes of a proxy, and their timeout.
const probeInterval = 2 * time.Second

// watchProxies takes unreachable proxies out of their Service. Kubernetes does so only when their node is NotReady,
// which takes most of a minute.
func (o *operator) watchProxies(ctx context.Context) error {
	for tick := time.Tick(probeInterval); ; {
		var pods corev1.PodList
		proxies := client.MatchingLabels{labelComponent: componentProxy}
		_ = o.cached.List(ctx, &pods, proxies, client.UnsafeDisableDeepCopy) // empty on failure
		groups := map[client.ObjectKey][]*corev1.Pod{}
		for i := range pods.Items {
			if pod := &pods.Items[i]; isReady(pod) {
				id := client.ObjectKey{Namespace: pod.Namespace, Name: pod.Labels[labelInstance]}
				groups[id] = append(groups[id], pod)
			}
		}
		var probing sync.WaitGroup
		for _, proxies := range groups {
			probing.Go(func() { o.labelProxies(ctx, proxies) })
		}
		probing.Wait()
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		}
	}
}

// labelProxies probes one group's proxies. If none is reachable, the fault may be the operator's, so all stay.
func (o *operator) labelProxies(ctx context.Context, pods []*corev1.Pod) {
	reachable := make([]bool, len(pods))
	var probing sync.WaitGroup
	for i, pod := range pods {
		probing.Go(func() {
			dialer := net.Dialer{Timeout: probeInterval, KeepAlive: -1}
			conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(proxyHTTPPort)))
			reachable[i] = err == nil && conn.Close() == nil
		})
	}
	probing.Wait()
	for i, pod := range pods {
		if want := strconv.FormatBool(reachable[i] || !slices.Contains(reachable, true)); pod.Labels[labelReachable] != want {
			next := pod.DeepCopy()
			next.Labels[labelReachable] = want
			err := o.live.Patch(ctx, next, client.MergeFrom(pod))
			o.Log.WithField("pod", client.ObjectKeyFromObject(pod).String()).WithError(err).Infof("setting %s to %s", labelReachable, want)
		}
	}
}

func isReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// publishRoute copies the group's route to a Secret, from which a new proxy starts while the operator is down.
func (p *pass) publishRoute(ctx context.Context) error {
	route, found, err := p.fleet.target.Client.Get(ctx, fleet.KeysOf(p.g.Name).Route(p.g.Name))
	if found && p.fleets.isOwnRoute(ctx, p.g, route.Value) {
		_, err = ensure(ctx, p, &corev1.Secret{ObjectMeta: p.g.meta(p.g.routeSecret(), ""),
			Data: map[string][]byte{p.g.routeFile(): route.Value}})
	}
	return err
}

// forgetProxies deletes the reports of proxies whose pods are gone.
func (p *pass) forgetProxies(ctx context.Context) error {
	for name, r := range p.state.Proxies {
		if r.Alive || !apierrors.IsNotFound(p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: name}, &corev1.Pod{})) {
			continue
		}
		if _, err := spec.ProxyForget(ctx, p.admin(nil), spec.ProxyForgetRequest{Name: name}, admin.Unattended{}); err != nil {
			return err
		}
	}
	return nil
}
