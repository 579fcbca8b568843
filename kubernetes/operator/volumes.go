package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/coordinator/rebuild"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// A new resource can find volumes whose key and records are lost. This file rebuilds the records from the goals on those
// volumes, with new secrets. The group then starts like a copy: its members get the new addresses first, and continue
// from the newest data as after a power failure.

// annotationTakeOver on a resource names the lost key by its public part. The volumes have another key afterwards, so an
// annotation that stays in Git cannot match again.
const annotationTakeOver = "redfleet.io/takeOverVolumes"

// takeOverCost is what a takeover cannot bring back.
const takeOverCost = "Generated passwords and certificates are replaced, earlier backups stay unreadable without the old key, " +
	"and snapshots of volumes can lack confirmed writes"

// takeOverVolumes reports whether the volumes need a key that the group lacks, and takes them over if the resource asks
// for that. Nothing takes effect before the last transaction, so the next pass can repeat an interrupted one.
func (p *pass) takeOverVolumes(ctx context.Context) (needed bool, _ error) {
	if p.state.Control != nil || p.g.Status.Initialized {
		return false, nil
	}
	entries, err := p.fleet.target.Client.List(ctx, fleet.KeysOf(p.g.Name).Prefix())
	if err != nil {
		return false, err
	}
	found := rebuild.Found{Fleet: p.g.Name, Now: time.Now(), Reports: p.state.Reports, Recipient: p.fleet.key.Recipient()}
	if found.Offers, err = currentOffers(p.g.Name, entries, p.state.Reports); err != nil {
		return false, err
	}
	lostKey := newestKey(found.Offers)
	if lostKey == "" || p.fleet.key.Holds(lostKey) {
		return false, nil
	}
	plan := rebuild.Make(found)
	if running, err := p.startMembersOf(ctx, plan); !running {
		return true, err
	}
	found.Without = slices.DeleteFunc(plan.Missing, func(m string) bool { return p.state.Reports[m].Report.FleetID != "" })
	if plan = rebuild.Make(found); len(plan.Refused) > 0 {
		return true, errors.New("cannot take over the volumes: " + strings.Join(plan.Refused, "; "))
	}
	if len(plan.Groups) == 0 {
		return true, refusal("cannot take over the volumes: their group was removed; delete the claims, or restore its key")
	}
	if p.g.Annotations[annotationTakeOver] != lostKey {
		return true, p.g.needsTakeOver(lostKey, found.Without)
	}
	if err := p.labelClaims(ctx); err != nil {
		return true, err
	}
	if err := p.writeRebuilt(ctx, plan, entries); err != nil {
		return true, err
	}
	p.events.Eventf(p.g.RedisGroup, nil, corev1.EventTypeWarning, "VolumesTakenOver", "TakeOver",
		"Took over the volumes with a new key. %s", takeOverCost)
	p.waitFor("the members to start from their volumes")
	return true, nil
}

// currentOffers returns the state that the agents have read from their volumes, except from volumes replaced since.
func currentOffers(name string, entries []consul.Entry, reports map[string]fleet.ReportRecord) (map[string]fleet.Recovery, error) {
	offers := map[string]fleet.Recovery{}
	for _, e := range entries {
		if !strings.HasPrefix(e.Key, fleet.KeysOf(name).Recoveries()) {
			continue
		}
		offer, err := records.Decode[fleet.Recovery](e.Key, e.Value)
		if err != nil {
			return nil, err
		}
		if reports[offer.Node].Report.FleetID == offer.FleetID {
			offers[offer.Node] = offer
		}
	}
	return offers, nil
}

// newestKey returns the public key for which the newest secret on the volumes is encrypted, or "".
func newestKey(offers map[string]fleet.Recovery) string {
	var newest fleet.Secret
	for _, member := range slices.Sorted(maps.Keys(offers)) {
		for _, s := range offers[member].Secrets {
			if s.Version > newest.Version {
				newest = s
			}
		}
	}
	return newest.Recipient
}

// startMembersOf creates the members that the volumes name, whose numbers can differ from those of a new group. It
// reports whether all agents run, in pods that the rebuilt goals will not replace.
func (p *pass) startMembersOf(ctx context.Context, plan rebuild.Plan) (running bool, _ error) {
	p.members = slices.Concat(p.members, plan.Missing)
	p.state.Goals = map[string]fleet.Goal{}
	for _, goal := range plan.Goals {
		p.state.Goals[goal.Node] = goal
	}
	if _, err := p.ensureMembers(ctx, true); err != nil {
		return false, err
	}
	for _, name := range p.neededMembers() {
		m, err := p.readMember(ctx, name)
		if err != nil {
			return false, err
		}
		restart, _ := strconv.Atoi(m.pod.Annotations[annotationRestart])
		if !p.state.Reports[name].Alive || m.pod.DeletionTimestamp != nil || restart < m.restart {
			p.waitFor("the agent of " + name + " to read its volume")
			return false, nil
		}
	}
	return true, nil
}

// needsTakeOver explains the choice between restoring the key and taking the volumes over.
func (g group) needsTakeOver(lostKey string, empty []string) error {
	return refusal(fmt.Sprintf("the volumes need a key that Secret %s does not have (members with an empty volume: %s). "+
		"If you have that key, put it in the Secret, delete the members' pods and run redfleet recover. Otherwise take the "+
		"volumes over. %s. To do so, run: kubectl annotate --overwrite -n %s redisgroup/%s %s=%s", g.keySecret(),
		cmp.Or(strings.Join(empty, ", "), "none"), takeOverCost, g.Namespace, g.Name, annotationTakeOver, lostKey))
}

// labelClaims gives the members' claims the labels that a claim restored from a snapshot lacks.
func (p *pass) labelClaims(ctx context.Context) (err error) {
	for _, member := range p.neededMembers() {
		labels := p.g.labels(componentMember)
		labels[labelMember] = member
		text, _ := json.Marshal(labels) // it always encodes
		err = errors.Join(err, p.patch(ctx, p.g.claimOf(member), fmt.Sprintf(`{"metadata":{"labels":%s}}`, text)))
	}
	return err
}

// writeRebuilt stores the plan's records with new secrets. The control record commits them.
func (p *pass) writeRebuilt(ctx context.Context, plan rebuild.Plan, entries []consul.Entry) error {
	store, keys, rec := p.fleet.target.Client, fleet.KeysOf(p.g.Name), plan.Groups[0]
	secret, err := replaceSecret(plan.Secrets[0], p.fleet.key, p.passwords, time.Now())
	if err != nil {
		return err
	}
	rec.CredentialsVersion, rec.TwoPasswords = secret.Version, false
	for _, goal := range plan.Goals { // those of a large cluster exceed one transaction
		value, err := records.Encode(goal)
		if err == nil {
			_, err = store.Txn(ctx, consul.Set(keys.Goal(goal.Node), value))
		}
		if err != nil {
			return err
		}
	}
	stored, err := records.SpecOf(p.g.Name, entries)
	if err != nil {
		return err
	}
	spec, err := stored.Change(fleet.SpecRecord{Format: fleet.Format, Spec: plan.Spec}, "recovered")
	if err != nil {
		return err
	}
	// The coordinator takes the CA from the secret, and spec.init must not run over the data.
	ops := append(spec.Parts, spec.Commit, consul.Delete(keys.Authority()), consul.Set(initializedKey, nil))
	for key, record := range map[string]any{keys.Group(rec.Name): rec, keys.Secret(rec.Name): secret, keys.Control(): plan.Control} {
		value, err := records.Encode(record)
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(key, value))
	}
	_, err = store.Txn(ctx, ops...)
	return err
}
