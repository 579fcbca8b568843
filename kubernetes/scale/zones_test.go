//go:build e2e

package scale

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// TestZonesFollowPodsAndNodes starts with an operator that may not read Nodes.
func TestZonesFollowPodsAndNodes(t *testing.T) {
	ctx, abort := context.WithCancel(t.Context())
	defer abort()
	c := startAPIServer(t, abort)
	setRules := func(rules []rbacv1.PolicyRule) (before []rbacv1.PolicyRule) {
		var role rbacv1.ClusterRole
		errtest.Must(t, c.Get(ctx, client.ObjectKey{Name: "redfleet-cluster"}, &role))
		before, role.Rules = role.Rules, rules
		errtest.Must(t, c.Update(ctx, &role))
		return before
	}
	rules := setRules(nil)
	setRules(rules[:1]) // token reviews
	c.startOperator(t, abort)
	m := &model{cluster: c, log: logrus.New(), forming: time.NewTicker(formingTurn)}
	m.log.SetOutput(newLog(t, "pods"))
	t.Cleanup(m.running.Wait)
	g := &group{}
	g.Namespace, g.Name, g.Spec.Image, g.Spec.DownAfter, g.Spec.PreferLocalReads = "default", "shop", "redis", "60s", true
	errtest.Must(t, m.create(ctx, g))

	dir := filepath.Join(m.dir, "198.19.0.2") // the files of shop-1
	store, err := consul.New(specfile.ConsulConfig{Address: "https://" + storeAddress,
		CAFile: filepath.Join(dir, "ca.crt"), TokenFile: filepath.Join(dir, "token")}.Options())
	errtest.Must(t, err)
	defer store.Close()
	// expect waits for the zones of shop-0, shop-1 and a proxy, the cordoned members, and a part of the warnings.
	expect := func(locations, warning string) {
		t.Helper()
		errtest.Must(t, await(ctx, 200*time.Millisecond, func() error {
			state, err := records.LoadGroup(ctx, store, g.Name, g.Name, time.Now())
			if err != nil || state.Locations == nil {
				return fmt.Errorf("no locations: %w", err)
			}
			err = m.checkSettled(ctx, g)
			got := fmt.Sprintf("%s,%s,%s %v", state.ZoneOf("shop-0"), state.ZoneOf("shop-1"),
				state.Locations.ProxyZones["shop-proxy-0"], state.Locations.Cordoned)
			warnings := meta.FindStatusCondition(g.Status.Conditions, v1alpha1.SpecWarnings).Message
			aboutZones := strings.Contains(warnings, "zone")
			if got != locations || !strings.Contains(warnings, warning) || aboutZones != (warning != "") {
				return fmt.Errorf("got %q and %q, want %q and %q", got, warnings, locations, warning)
			}
			return err
		}))
	}
	bind := func(name, node string) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: g.Namespace, Name: name}}
		binding := &corev1.Binding{Target: corev1.ObjectReference{Name: node}}
		errtest.Must(t, m.SubResource("binding").Create(ctx, pod, binding))
	}
	patchNode := func(name, patch string) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		errtest.Must(t, client.IgnoreAlreadyExists(m.Create(ctx, node)))
		errtest.Must(t, m.Patch(ctx, node, client.RawPatch(types.MergePatchType, []byte(patch))))
	}
	const inZone = `{"metadata": {"labels": {"` + corev1.LabelTopologyZone + `": %q}}}`
	patchNode("n1", fmt.Sprintf(inZone, "a"))
	patchNode("n2", "{}")
	bind("shop-0-0", "n1")
	bind("shop-1-0", "n2")
	bind("shop-proxy-0", "n1")
	expect(",, []", "may not read Nodes")
	setRules(rules)
	expect("a,,a []", "is missing on n2")
	patchNode("n2", fmt.Sprintf(inZone, "b"))
	expect("a,b,a []", "")

	var pod corev1.Pod
	errtest.Must(t, m.Get(ctx, client.ObjectKey{Namespace: g.Namespace, Name: "shop-0-0"}, &pod))
	errtest.Must(t, m.Delete(ctx, &pod, client.GracePeriodSeconds(0)))
	pod.ResourceVersion, pod.Spec.NodeName = "", "n2"
	errtest.Must(t, m.Create(ctx, &pod))
	expect("b,b,a []", "")
	patchNode("n2", `{"spec": {"unschedulable": true}}`)
	expect("b,b,a [shop-0 shop-1]", "")
}
