package operator

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Kubernetes keeps a deleted claim until its pod stops, so a group can run for months on volumes that it is about to lose.

// claimStates lists the members whose claims are being deleted, and those whose claims stay.
type claimStates struct{ deleted, kept []string }

// refusal is the error for a change that would lose data.
type refusal string

func (r refusal) Error() string { return string(r) }

func (p *pass) readClaimStates(ctx context.Context) (c claimStates, _ error) {
	var claims corev1.PersistentVolumeClaimList
	err := p.cached.List(ctx, &claims, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentMember)))
	for _, member := range p.neededMembers() {
		name := p.g.claimOf(member).Name
		switch i := slices.IndexFunc(claims.Items, func(c corev1.PersistentVolumeClaim) bool { return c.Name == name }); {
		case i < 0:
		case claims.Items[i].DeletionTimestamp != nil:
			c.deleted = append(c.deleted, member)
		default:
			c.kept = append(c.kept, member)
		}
	}
	return c, err
}

// endangered returns the members with deleted claims in each shard that has fewer than needed current copies on other
// claims. Within a shard, the master comes first.
func (c claimStates) endangered(shards []shardMembers, needed int) (members []string) {
	for _, s := range shards {
		if len(common(s.current, c.kept)) < needed {
			members = append(members, common(s.all, c.deleted)...)
		}
	}
	return members
}

func common(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return !slices.Contains(b, name) })
}

// lastCopies returns the members whose pods must not stop, because their claims would then be deleted with the only data.
func (p *pass) lastCopies() []string {
	if len(p.claims.deleted) == 0 {
		return nil
	}
	return p.claims.endangered(shardsOf(assess.Group(p.state, p.g.Name)), 1)
}

// checkHibernation refuses to release so many claims that the group could not wake by itself.
func (p *pass) checkHibernation() error {
	if len(p.claims.deleted) == 0 {
		return nil
	}
	shards, needed := shardsOf(assess.Group(p.state, p.g.Name)), 1
	if !p.g.isCluster() { // most sentinels must have their files
		needed = fleet.Majority(len(p.neededMembers()))
	}
	for i := range shards {
		if p.g.hibernating() { // the members that it has stopped are current too
			shards[i].current = shards[i].all
		}
	}
	return p.refuseToStop("not hibernating", p.claims.endangered(shards, needed))
}

// refuseToStop returns a refusal that names the members' claims, or nil if there are no members.
func (p *pass) refuseToStop(what string, members []string) error {
	if len(members) == 0 {
		return nil
	}
	return refusal(what + ", because " + p.describeDeletedClaims(members))
}

// describeDeletedClaims names the members' claims, and a pod that can be replaced without losing data.
func (p *pass) describeDeletedClaims(members []string) string {
	var claims []string
	for _, member := range slices.Sorted(slices.Values(members)) {
		claims = append(claims, p.g.claimOf(member).Name)
	}
	advice := "Add a member or wait for a replica to sync first, or set the volumes' reclaim policy to Retain"
	for _, s := range shardsOf(assess.Group(p.state, p.g.Name)) {
		for _, member := range common(s.all, members) {
			if len(s.current) > 1 || len(s.current) == 1 && s.current[0] != member {
				advice = fmt.Sprintf("Give each member a new claim, and let it sync before the next, beginning with: "+
					"kubectl delete -n %s pod/%s", p.g.Namespace, podOf(member))
			}
		}
	}
	return fmt.Sprintf("a deleted claim is lost as soon as its pod stops: %s. %s", text.List(claims), advice)
}
