package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// defaultVolumeSize is the default of spec.storage.size.
const defaultVolumeSize = 1 << 30

// claimTemplates returns the claim of a member, or none for a cache.
func (g group) claimTemplates() []corev1.PersistentVolumeClaim {
	s := g.Spec.Storage
	if s.Ephemeral {
		return nil
	}
	data := metav1.ObjectMeta{Name: "data", Annotations: neverPrune()}
	return []corev1.PersistentVolumeClaim{{ObjectMeta: data, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: s.StorageClassName,
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *s.Size}},
	}}}
}

// claimOf returns a member's claim with only its name.
func (g group) claimOf(member string) *corev1.PersistentVolumeClaim {
	name := metav1.ObjectMeta{Namespace: g.Namespace, Name: "data-" + podOf(member)}
	return &corev1.PersistentVolumeClaim{ObjectMeta: name}
}

func sameStorage(a, b corev1.PersistentVolumeClaim) bool {
	return equality.Semantic.DeepEqual(a.Spec.StorageClassName, b.Spec.StorageClassName) &&
		equality.Semantic.DeepEqual(a.Spec.Resources, b.Spec.Resources)
}

// releaseStatefulSet deletes a StatefulSet without its pod and claim, because its claim template cannot be changed. A
// later pass creates next, which adopts both.
func (p *pass) releaseStatefulSet(ctx context.Context, m *member, next *appsv1.StatefulSet) error {
	if !belongsTo(&m.set, p.g.Name) {
		return foreign("StatefulSet", m.name)
	}
	p.waitFor("StatefulSet " + m.name + " to be recreated")
	if err := p.live.Create(ctx, next, client.DryRunAll); !apierrors.IsAlreadyExists(err) {
		return err
	}
	// The garbage collector orphans only the dependents that it has seen, so the claim must lose its owner first.
	retain := `{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenDeleted":"Retain"}}}`
	uid := m.set.UID
	if err := p.patch(ctx, &m.set, retain); err != nil || m.set.Status.ObservedGeneration < m.set.Generation {
		return err
	}
	if err := p.setClaimOwner(ctx, &m.set, false); err != nil {
		return err
	}
	orphan := client.PropagationPolicy(metav1.DeletePropagationOrphan)
	return client.IgnoreNotFound(p.live.Delete(ctx, &m.set, client.Preconditions{UID: &uid}, orphan))
}

// setClaimOwner adds or removes a StatefulSet as the owner of its claim. Kubernetes does so only while it has a pod.
func (p *pass) setClaimOwner(ctx context.Context, set *appsv1.StatefulSet, owns bool) error {
	fields := `"$patch":"delete"`
	if owns {
		fields = fmt.Sprintf(`"apiVersion":"apps/v1","kind":"StatefulSet","name":%q`, set.Name)
	}
	patch := fmt.Sprintf(`{"metadata":{"ownerReferences":[{"uid":%q,%s}]}}`, set.UID, fields)
	return p.patch(ctx, p.g.claimOf(set.Name), patch)
}

// patch applies a strategic merge patch to obj, if that exists.
func (p *pass) patch(ctx context.Context, obj client.Object, patch string) error {
	return client.IgnoreNotFound(p.live.Patch(ctx, obj, client.RawPatch(types.StrategicMergePatchType, []byte(patch))))
}

// removeUnboundClaim deletes a claim that is waiting for an empty volume, and its pod, so that the member's next
// StatefulSet creates them with the current class and size.
func (p *pass) removeUnboundClaim(ctx context.Context, m *member) error {
	claim := p.g.claimOf(m.name)
	err := p.cached.Get(ctx, client.ObjectKeyFromObject(claim), claim)
	if s := claim.Spec; err != nil || s.VolumeName != "" || s.DataSourceRef != nil || s.Selector != nil {
		return client.IgnoreNotFound(err)
	}
	if err := p.live.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: m.name}, &m.set); !apierrors.IsNotFound(err) {
		return err // the cache lacks a new StatefulSet
	}
	err = p.live.Delete(ctx, claim, client.Preconditions{ResourceVersion: &claim.ResourceVersion})
	if err != nil || m.pod.Name == "" {
		return client.IgnoreNotFound(err)
	}
	return p.remove(ctx, &m.pod)
}

// maintainClaims annotates the members' claims, and expands those that are smaller than the spec says.
func (p *pass) maintainClaims(ctx context.Context) error {
	if s := p.g.Spec.Storage; s.Ephemeral {
		if s.Size.Value() != defaultVolumeSize {
			p.warnings = append(p.warnings, "spec.storage.size has no effect with storage.ephemeral")
		}
		return nil
	}
	var claims corev1.PersistentVolumeClaimList
	if err := p.cached.List(ctx, &claims, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentMember))); err != nil {
		return err
	}
	slices.SortFunc(claims.Items, func(a, b corev1.PersistentVolumeClaim) int { return strings.Compare(a.Name, b.Name) })
	members := p.g.wantedMembers(p.state)
	for _, claim := range claims.Items {
		if err := p.annotate(ctx, &claim, neverPrune()); err != nil {
			return err
		}
		if !slices.Contains(members, claim.Labels[labelMember]) {
			continue
		}
		if claim.Status.Phase != corev1.ClaimBound {
			if why := p.lastWarning(ctx, &claim); why != "" {
				p.waitFor("claim " + claim.Name + " (" + why + ")")
			}
			continue
		}
		p.warnings = append(p.warnings, p.g.claimWarnings(&claim)...)
		small := claim.Spec.Resources.Requests.Storage().Cmp(*p.g.Spec.Storage.Size) < 0
		if small && p.refusedClaim == nil {
			before := claim.DeepCopy()
			claim.Spec.Resources.Requests[corev1.ResourceStorage] = *p.g.Spec.Storage.Size
			p.refusedClaim = p.live.Patch(ctx, &claim, client.MergeFrom(before))
		}
	}
	return nil
}

// claimWarnings describes how a bound claim differs from the spec.
func (g group) claimWarnings(claim *corev1.PersistentVolumeClaim) (warnings []string) {
	want, class := g.Spec.Storage, *cmp.Or(claim.Spec.StorageClassName, new(""))
	if want.StorageClassName != nil && *want.StorageClassName != class {
		const text = "spec.storage.storageClassName applies only to new claims: %s keeps %q"
		warnings = append(warnings, fmt.Sprintf(text, claim.Name, class))
	}
	if size := claim.Spec.Resources.Requests.Storage(); size.Cmp(*want.Size) > 0 {
		warnings = append(warnings, fmt.Sprintf("spec.storage.size: %s cannot shrink from %s", claim.Name, size))
	} else if size := claim.Status.Capacity.Storage(); size.Cmp(*want.Size) < 0 {
		warnings = append(warnings, fmt.Sprintf("spec.storage.size: %s still has %s", claim.Name, size))
	}
	return warnings
}
