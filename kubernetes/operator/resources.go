package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// overhead is the memory that the agent, the sentinel and an empty server need.
const overhead = 64 << 20

// maxmemoryFor returns the maxmemory for a memory limit. The rest is for forks, replication buffers and fragmentation.
func maxmemoryFor(limit int64) int64 { return max(limit/4, min(limit*3/5, limit-overhead)) }

// directive returns the last value of a directive in the spec, and whether it has one.
func (g group) directive(name string) (string, bool) {
	for key, raw := range g.Spec.Config {
		if values, valid := directiveValues(raw.Raw); valid && strings.EqualFold(key, name) {
			return values[len(values)-1], true
		}
	}
	return "", false
}

// deriveMaxmemory sets the maxmemory of a group that has a memory limit but no such directive. It rises only after
// the rollout of a higher limit.
func (p *pass) deriveMaxmemory(ctx context.Context) error {
	var key corev1.Secret
	if err := p.secrets.get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: p.g.keySecret()}, &key); err != nil {
		return err
	}
	store := p.fleet.target.Client
	_, derives, err := store.Get(ctx, derivesKey)
	isNew := p.state.Spec == nil && !p.g.Status.Initialized
	if err == nil && !derives && (isNew || key.Annotations[annotationDerives] != "") {
		derives = true
		_, err = store.Txn(ctx, consul.Set(derivesKey, nil))
	}
	if err == nil && derives {
		err = p.annotate(ctx, &key, map[string]string{annotationDerives: "true"})
	}
	if _, given := p.g.directive("maxmemory"); derives && !given {
		want, has := p.memoryLimits(ctx)
		applied := p.appliedMaxmemory()
		p.g.maxmemory = nextMaxmemory(want, has, applied)
		if node := p.smallestMember(); node > 0 && p.g.maxmemory > max(applied, node) { // the limit exceeds a Kubernetes node
			p.g.maxmemory = max(applied, maxmemoryFor(node))
		}
		if applied > 0 && p.rolling() && (want == 0 || applied < p.g.maxmemory) {
			p.g.maxmemory = applied // a new spec would start the rollout again
		}
	}
	return err
}

// smallestMember returns the least memory that a member reports, or 0.
func (p *pass) smallestMember() int64 {
	return p.state.SmallestNode(fleet.GroupSpec{Nodes: p.members}, nil).Bytes
}

// nextMaxmemory returns the maxmemory while the pods' limit changes from has to want. The old limit only delays a rise,
// because lowering the applied value for it would evict keys that the new limit has room for.
func nextMaxmemory(want, has, applied int64) int64 {
	return min(maxmemoryFor(want), max(maxmemoryFor(cmp.Or(has, want)), applied))
}

// wantedMaxmemory returns the derived or given maxmemory, or 0.
func (g group) wantedMaxmemory() int64 {
	text, _ := g.directive("maxmemory")
	given, _ := redisconf.Size(text)
	return cmp.Or(g.maxmemory, given)
}

// appliedMaxmemory returns the maxmemory in the fleet's spec, or 0.
func (p *pass) appliedMaxmemory() (bytes int64) {
	if !p.removed() {
		bytes, _ = redisconf.Size(strings.Join(p.state.Spec.Spec.Groups[0].Config["maxmemory"], ""))
	}
	return bytes
}

// memoryLimits returns the memory limit of a member in the spec, and the lowest one of a pod. 0 means none.
func (p *pass) memoryLimits(ctx context.Context) (want, has int64) {
	for _, pod := range p.listPods(ctx, p.g.labels(componentMember)) {
		if limit := memoryLimit(pod.Spec); limit > 0 && (has == 0 || limit < has) {
			has = limit
		}
	}
	return p.g.memoryLimit(), has
}

// raisesMemoryLimit reports whether the spec gives a member more memory than it has. A limit that only the pods have is
// the default of a LimitRange, which new pods get too.
func (p *pass) raisesMemoryLimit(ctx context.Context) bool {
	if want, has := p.memoryLimits(ctx); want > 0 {
		return has > 0 && want > has
	}
	var sets appsv1.StatefulSetList
	err := p.cached.List(ctx, &sets, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentMember)))
	return err == nil && slices.ContainsFunc(sets.Items, func(s appsv1.StatefulSet) bool { return memoryLimit(s.Spec.Template.Spec) > 0 })
}

func (g group) memoryLimit() int64 {
	set, _ := g.statefulSet(g.member(0), "", 0) // the spec is valid
	return memoryLimit(set.Spec.Template.Spec)
}

// memoryLimit returns the limit of a member's server in bytes, or 0.
func memoryLimit(pod corev1.PodSpec) int64 {
	if i := slices.IndexFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == "redis" }); i >= 0 {
		return pod.Containers[i].Resources.Limits.Memory().Value()
	}
	return 0
}

// checkResources returns the condition ResourcesSufficient.
func (p *pass) checkResources(ctx context.Context) metav1.Condition {
	c := metav1.Condition{Type: v1alpha1.ResourcesSufficient, Status: metav1.ConditionFalse}
	if len(p.claims.deleted) > 0 {
		c.Reason, c.Message = "ClaimDeleted", p.describeDeletedClaims(p.claims.deleted)
		return c
	}
	for _, pod := range p.listPods(ctx, p.g.labels(componentMember)) {
		if why := whyKilled(&pod, stoppedServer(p.state.Reports[pod.Labels[labelMember]])); why != "" {
			c.Reason, c.Message = "OOMKilled", "pod "+pod.Name+": "+why
			return c
		}
	}
	chosen := p.state.ChosenMemory(p.state.Groups[p.g.Name])
	c.Reason, c.Message = p.g.checkMaxmemory(cmp.Or(p.memoryLimits(ctx)), chosen) // a LimitRange can add a limit
	if p.refusedClaim != nil {
		c.Reason, c.Message = "VolumeNotExpanded", "spec.storage.size: "+p.refusedClaim.Error()
	}
	if c.Reason == "" {
		c.Status = metav1.ConditionTrue
		c.Reason = "Fits"
		c.Message = "maxmemory fits the memory limit and the volume"
	}
	return c
}

// checkMaxmemory returns the reason and the message of a warning, if any. chosen is the coordinator's limit for a
// group that has neither maxmemory nor a memory limit.
func (g group) checkMaxmemory(limit, chosen int64) (reason, message string) {
	maxmemory := g.wantedMaxmemory()
	if _, given := g.directive("maxmemory"); !given {
		maxmemory = cmp.Or(maxmemory, chosen)
	}
	aof, _ := g.directive("appendonly")
	save, hasSave := g.directive("save")
	persistent := aof != "no" || !hasSave || save != ""
	size := func(bytes int64) *resource.Quantity { return resource.NewQuantity(bytes>>20<<20, resource.BinarySI) }
	switch volume := g.Spec.Storage.Size; {
	case maxmemory == 0:
		return "NoMaxmemory", "spec.config.maxmemory is not set, so the servers can grow until they are OOM-killed; " +
			"set it to at most three quarters of the memory limit"
	case limit > 0 && maxmemory > limit*3/4:
		return "MaxmemoryAboveLimit", fmt.Sprintf("maxmemory is %s, but a memory limit of %s leaves room for %s; "+
			"lower spec.config.maxmemory or raise spec.resources.limits.memory", size(maxmemory), size(limit), size(limit*3/4))
	case g.Spec.Storage.Ephemeral:
	case maxmemory > volume.Value() || persistent && maxmemory > volume.Value()/2:
		return "MaxmemoryAboveVolume", fmt.Sprintf("maxmemory is %s, and a volume of %s cannot hold that data while its files are rewritten; "+
			"raise spec.storage.size to %s, or set a lower spec.config.maxmemory", size(maxmemory), volume, size(2*maxmemory))
	}
	return "", ""
}

// checkLimit refuses a lower memory limit, or a newly derived maxmemory, if the data would not fit even after eviction.
// It accepts anything for a group that is down or waking, since the edit may be the repair.
func (p *pass) checkLimit(ctx context.Context) error {
	applied := p.appliedMaxmemory()
	lowers := p.g.maxmemory > 0 && (applied == 0 || p.g.maxmemory>>20 < applied>>20) || p.lowersMemoryLimit(ctx)
	runs := slices.ContainsFunc(p.listPods(ctx, p.g.labels(componentMember)), func(pod corev1.Pod) bool { return isReady(&pod) })
	if !lowers || !runs || !p.serving() || assess.Group(p.state, p.g.Name).State == fleet.GroupDown {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, retryDelay)
	defer cancel()
	c := p.admin(nil)
	c.Dialer = memberDialer{p.fleets.services, p.g}
	live, err := c.Begin("apply", admin.Unattended{}).OpenGroup(ctx, p.g.Name)
	if err != nil {
		return err
	}
	masters, err := keycopy.OpenGroup(ctx, live.Servers)
	if err != nil {
		return fmt.Errorf("checking whether the data fits the memory limit: %w", err)
	}
	defer masters.Close()
	limit := p.g.memoryLimit()
	capacity := limit * 3 / 4
	if p.g.maxmemory > 0 {
		capacity = maxmemoryFor(limit)
	}
	policy, _ := p.g.directive("maxmemory-policy")
	if data := masters.AfterEviction(p.g.wantedMaxmemory(), strings.ToLower(policy)); data > capacity {
		return invalid(fmt.Sprintf("spec.resources.limits.memory: %dMi holds %dMi of data, but a server has %dMi that "+
			"cannot be evicted with this maxmemory and maxmemory-policy; raise the limit, or delete keys",
			limit>>20, capacity>>20, data>>20))
	}
	return nil
}

// lowersMemoryLimit reports whether the spec has a lower limit than the pods, and its rollout has not started.
func (p *pass) lowersMemoryLimit(ctx context.Context) bool {
	want, has := p.memoryLimits(ctx)
	return want > 0 && (has == 0 || want < has) && cmp.Or(p.fleet.revision, p.g.Status.Revision) != p.g.revision()
}
