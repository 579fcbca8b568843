package operator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// publishLocations records where the group's pods run. It changes no pod, so nothing restarts.
func (p *pass) publishLocations(ctx context.Context, store *consul.Client) error {
	before := *cmp.Or(p.state.Locations, &fleet.Locations{})
	next := p.nodes.locate(p.listPods(ctx, p.g.labels("")), p.neededMembers(), before)
	stored, _ := records.Encode(before) // empty if the record is missing or unreadable
	value, err := records.Encode(next)
	if err == nil && !bytes.Equal(value, stored) {
		_, err = store.Txn(ctx, consul.Set(fleet.KeysOf(p.g.Name).Locations(), value))
	}
	p.state.Locations = &next
	return err
}

// locate returns the locations of the pods. A member keeps its last zone while it has no scheduled pod, and so does
// any pod while its Node has yet to be read.
func (n *nodes) locate(pods []corev1.Pod, members []string, before fleet.Locations) fleet.Locations {
	l := fleet.Locations{Format: fleet.Format, Zones: map[string]string{}, ProxyZones: map[string]string{}}
	set := func(zones map[string]string, name, zone string) {
		if zones[name] = zone; zone == "" {
			delete(zones, name)
		}
	}
	for _, member := range members {
		set(l.Zones, member, before.Zones[member])
	}
	for _, pod := range pods {
		name, zones, zone := pod.Name, l.ProxyZones, before.ProxyZones[pod.Name]
		isMember := pod.Labels[labelComponent] == componentMember
		if isMember {
			name = pod.Labels[labelMember]
			zones, zone = l.Zones, before.Zones[name]
		}
		if pod.Spec.NodeName == "" || !isMember && pod.Labels[labelComponent] != componentProxy {
			continue
		}
		cordoned := slices.Contains(before.Cordoned, name)
		if node := n.get(pod.Spec.NodeName); node != nil {
			zone, cordoned = zoneOf(node), node.Spec.Unschedulable
		} else if n.forbidden.Load() { // the pod may have moved
			zone, cordoned = "", false
		}
		set(zones, name, zone)
		if isMember && cordoned {
			l.Cordoned = append(l.Cordoned, name)
		}
	}
	slices.Sort(l.Cordoned)
	return l
}

// zoneWarnings returns what keeps the spec's zone settings from taking effect.
func (p *pass) zoneWarnings(ctx context.Context) (warnings []string) {
	if p.nodes.forbidden.Load() {
		warnings = append(warnings, "the operator may not read Nodes, so it knows no zones and moves no master off a "+
			"cordoned node; let its ServiceAccount list and watch nodes")
	}
	var unlabelled []string
	members, proxies := p.listPods(ctx, p.g.labels(componentMember)), p.listPods(ctx, p.g.labels(componentProxy))
	for _, pod := range slices.Concat(members, proxies) {
		if node := p.nodes.get(pod.Spec.NodeName); node != nil && zoneOf(node) == "" {
			unlabelled = append(unlabelled, node.Name)
		}
	}
	if slices.Sort(unlabelled); len(unlabelled) > 0 && p.g.usesZones() {
		warnings = append(warnings, fmt.Sprintf("the label %s is missing on %s, so the pods there are in no zone; add it",
			corev1.LabelTopologyZone, text.List(slices.Compact(unlabelled))))
	}
	return warnings
}

func (g group) usesZones() bool {
	s := g.Spec
	routesByZone := s.TrafficDistribution != nil && *s.TrafficDistribution != "PreferSameNode"
	return g.preferredMaster().Zone != "" || s.AnnounceZone || s.PreferLocalReads || routesByZone
}

func (g group) preferredMaster() fleet.PreferredMasterSpec {
	p := cmp.Or(g.Spec.PreferredMaster, &v1alpha1.PreferredMaster{})
	return fleet.PreferredMasterSpec{Nodes: p.Members, Zone: p.Zone, ReturnAfter: duration(p.ReturnAfter)}
}

// validatePreferredMembers catches the name of a pod or a node in place of a member's.
func (g group) validatePreferredMembers() error {
	members := g.wantedMembers(fleet.State{})
	for _, name := range g.preferredMaster().Nodes {
		if !slices.Contains(members, name) {
			return invalid(fmt.Sprintf("spec.preferredMaster.members: %q is not a member; the members are %s",
				name, text.List(members)))
		}
	}
	return nil
}
