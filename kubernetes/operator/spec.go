package operator

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validation"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// invalid is an error in the resource, which names the field.
type invalid string

func (i invalid) Error() string { return string(i) }

func (g group) isCluster() bool { return fleet.Topology(g.Spec.Topology) == fleet.Cluster }

// shape returns the number of shards and the copies of each. A Sentinel group is one shard.
func (g group) shape() (shards, copies int) {
	if g.isCluster() {
		return cmp.Or(g.Spec.Shards, 3), cmp.Or(g.Spec.Replicas, 1) + 1
	}
	return 1, cmp.Or(g.Spec.Members, 3)
}

// wantedMembers returns the members that the spec needs. A cluster keeps the members of its lowest shards, which
// are the ones that remain when it shrinks.
func (g group) wantedMembers(state fleet.State) (members []string) {
	shards, copies := g.shape()
	var used []string
	if layout := state.Groups[g.Name].Cluster; layout != nil {
		spec := state.Spec.Spec.WithDefaults()
		if stored, _ := spec.Group(g.Name); stored.Shards == shards && stored.Copies() == copies {
			return slices.Clone(stored.Nodes)
		}
		for _, s := range layout.Shards[:min(shards, len(layout.Shards))] {
			for _, m := range s.Members[:min(copies, len(s.Members))] {
				members = append(members, m.Node)
			}
		}
		used = layout.OccupiedNodes()
	}
	for n := 0; len(members) < shards*copies; n++ {
		if !slices.Contains(used, g.member(n)) {
			members = append(members, g.member(n))
		}
	}
	slices.Sort(members)
	return members
}

// passwordPath returns the name under which the spec refers to the password of a user, or of the group.
func passwordPath(user string) string { return "/password/" + user }

// passwordSecrets returns the Secrets with passwords by user. The group password has the empty name.
func (g group) passwordSecrets() map[string]*v1alpha1.SecretKey {
	all := map[string]*v1alpha1.SecretKey{"": g.Spec.PasswordSecret}
	for _, u := range g.Spec.Users {
		all[u.Name] = u.PasswordSecret
	}
	return all
}

// fleetSpec returns the spec of a fleet that has only this group.
func (g group) fleetSpec(members []string) (fleet.Spec, error) {
	s := g.Spec
	password := func(user string) (p fleet.PasswordSpec) {
		if g.passwordSecrets()[user] != nil {
			p.File = passwordPath(user)
		}
		return p
	}
	out := fleet.GroupSpec{Name: g.Name, Topology: fleet.Topology(s.Topology), Engine: s.Engine, Nodes: members, Password: password(""),
		Service: g.Name + "-redis", TLS: fleet.TLSStage(s.TLS), Durability: fleet.Durability(s.Durability), Config: fleet.Directives{},
		Modules: s.Modules, MaxLag: duration(s.MaxLag), OnCrash: s.OnCrash,
		OnReplicaError: s.OnReplicaError, OnSlowDisk: s.OnSlowDisk, OnIsolation: s.OnIsolation,
		PreferredMaster: g.preferredMaster(), AnnounceZone: s.AnnounceZone,
		Sentinel: fleet.SentinelSpec{LostAfter: duration(s.LostAfter)}}
	if shards, copies := g.shape(); g.isCluster() {
		out.Shards = shards
		out.Replicas = new(copies - 1)
		out.Instances = 1
		out.Cluster.NodeTimeout = duration(s.DownAfter)
	} else {
		out.Sentinel.DownAfter = duration(s.DownAfter)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Config)) {
		var valid bool
		out.Config[name], valid = directiveValues(s.Config[name].Raw)
		if !valid {
			return fleet.Spec{}, invalid("spec.config." + name + ": expected a string, a number, a boolean or a list of these")
		}
	}
	if g.maxmemory > 0 {
		out.Config["maxmemory"] = []string{fmt.Sprintf("%dmb", g.maxmemory>>20)}
	}
	for _, u := range s.Users {
		out.Users = append(out.Users, fleet.UserSpec{Name: u.Name, Password: password(u.Name), Commands: u.Commands, Keys: u.Keys, Channels: u.Channels})
	}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: g.Name}, Groups: []fleet.GroupSpec{out}}
	text, err := specfile.SpecText(spec)
	if err == nil {
		_, _, err = specfile.ParseSpec(specName, text)
	}
	if problems := (*specfile.Error)(nil); errors.As(err, &problems) {
		return spec, invalidSpec(strings.Split(problems.Error(), "\n"))
	}
	return spec, err
}

// directiveValues converts a directive's JSON value to one value for each line of redis.conf. YAML reads yes and no as
// booleans.
func directiveValues(raw json.RawMessage) (values []string, valid bool) {
	var items []json.RawMessage
	if json.Unmarshal(raw, &items) != nil {
		items = []json.RawMessage{raw}
	}
	for _, item := range items {
		var value any
		_ = json.Unmarshal(item, &value) // nil on failure
		switch v := value.(type) {
		case string:
			values = append(values, v)
		case float64:
			values = append(values, string(item))
		case bool:
			values = append(values, map[bool]string{true: "yes", false: "no"}[v])
		default:
			return nil, false
		}
	}
	return values, len(values) > 0
}

// duration converts a value that the CRD has validated. The empty one is 0.
func duration(d v1alpha1.Duration) fleet.Duration {
	parsed, _ := fleet.ParseDuration(string(d))
	return fleet.Duration(parsed)
}

// specName is the generated spec's name in messages.
const specName = "resource"

var specPosition = regexp.MustCompile(`^` + specName + `(:\d+)?: (warning: )?(group\[0\]\.)?`)

func invalidSpec(problems []string) invalid { return invalid(inResourceTerms(problems)) }

// inResourceTerms joins problems of the generated spec, with the names of the resource's fields.
func inResourceTerms(problems []string) string {
	fields := strings.NewReplacer("spec.user[", "spec.users[", "spec.sentinel.nodes", "spec.members", "spec.sentinel.", "spec.",
		"spec.cluster.node_timeout", "spec.downAfter", ".password.file", ".passwordSecret", "spec.nodes", "spec.members",
		"down_after", "downAfter", "lost_after", "lostAfter", "max_lag", "maxLag", "on_crash", "onCrash",
		"on_replica_error", "onReplicaError", "on_slow_disk", "onSlowDisk", "on_isolation", "onIsolation",
		"preferred_master.nodes", "preferredMaster.members", "preferred_master", "preferredMaster",
		"return_after", "returnAfter", "announce_zone", "announceZone")
	var reworded []string
	for _, p := range problems {
		reworded = append(reworded, fields.Replace(specPosition.ReplaceAllString(p, "spec.")))
	}
	return strings.Join(reworded, "; ")
}

// validate checks everything that needs neither an engine nor the API server.
func (g group) validate() error {
	_, specErr := g.fleetSpec(g.wantedMembers(fleet.State{}))
	_, memberErr := g.statefulSet(g.member(0), "", 0)
	_, proxyErr := g.proxyDeployment("", false)
	return cmp.Or(g.validatePreferredMembers(), specErr, memberErr, proxyErr, validateMetadata(g.Spec.InheritedMetadata))
}

func validateMetadata(m *v1alpha1.Metadata) error {
	if m == nil {
		return nil
	}
	path := field.NewPath("spec", "inheritedMetadata")
	problems := slices.Concat(metavalidation.ValidateLabels(m.Labels, path.Child("labels")),
		validation.ValidateAnnotations(m.Annotations, path.Child("annotations")))
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(m.Labels)), slices.Sorted(maps.Keys(m.Annotations))) {
		if strings.HasPrefix(name, "redfleet.io/") || slices.Contains([]string{labelManager, labelInstance, labelComponent}, name) {
			problems = append(problems, field.Forbidden(path.Key(name), "the operator sets it"))
		}
	}
	if len(problems) > 0 {
		return invalid(problems[0].Error())
	}
	return nil
}
