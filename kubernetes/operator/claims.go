package operator

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// maintainClaims annotates the members' claims, and expands those that are smaller than the spec says.
func (p *pass) maintainClaims(ctx context.Context) error {
	var claims corev1.PersistentVolumeClaimList
	if err := p.cached.List(ctx, &claims, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentMember))); err != nil {
		return err
	}
	slices.SortFunc(claims.Items, func(a, b corev1.PersistentVolumeClaim) int { return strings.Compare(a.Name, b.Name) })
	for _, claim := range claims.Items {
		if err := p.annotate(ctx, &claim, neverPrune()); err != nil {
			return err
		}
		small := claim.Spec.Resources.Requests.Storage().Cmp(*p.g.Spec.Storage.Size) < 0
		if small && claim.Status.Phase == corev1.ClaimBound && slices.Contains(p.members, claim.Labels[labelMember]) && p.refusedClaim == nil {
			before := claim.DeepCopy()
			claim.Spec.Resources.Requests[corev1.ResourceStorage] = *p.g.Spec.Storage.Size
			p.refusedClaim = p.live.Patch(ctx, &claim, client.MergeFrom(before))
		}
	}
	return nil
}
