// Package adopt decides whether a manually built group can be adopted while it runs. From the
// unmanaged instances that agents report, it derives the group's spec and the identities of its
// instances. It performs no I/O and never guesses: unsupported setups are refused with advice.
package adopt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Ask describes what to adopt.
type Ask struct {
	Fleet string
	// Group is the new group's name. MasterName is its name in Sentinel, optional if only one
	// master is monitored.
	Group, MasterName string
	// Server selects the group by one of its servers, if master names repeat or there are several
	// clusters.
	Server fleet.Addr
	// Passwords holds digests of the supplied passwords, if any. One must be the group's.
	Passwords []string
	// AllowNoPassword accepts a group whose servers have no password.
	AllowNoPassword bool
	// SentinelPort is the first port to try if the group needs its own sentinels.
	SentinelPort int
	// DropLimits names the limits of the old units that the move may drop.
	DropLimits []string
	// confirmed is set once the operator has requested the adoption, with any such waivers.
	confirmed bool
}

// Finding describes a discovered group and how it would be adopted.
type Finding struct {
	Group string `json:"group"`
	// MasterName is the Sentinel master name, or empty for a cluster.
	MasterName string     `json:"master_name"`
	Instances  []Instance `json:"instances"`
	// Refused and Warnings describe the problems that block adoption and those that do not.
	Refused  []string `json:"refused"`
	Warnings []string `json:"warnings"`
	// Spec is the resulting group spec. Adoption identifies the instances. Spec and Adoption are valid only if Refused
	// is empty.
	Spec     fleet.GroupSpec `json:"spec"`
	Adoption fleet.Adoption  `json:"-"`
	// Layout is a cluster's layout, with its existing IDs and ports.
	Layout *fleet.Layout `json:"-"`
	// Password is the digest of the group's password.
	Password string `json:"-"`
	// SentinelPassword is the digest of the sentinels' password, if they have a separate one.
	SentinelPassword string `json:"-"`
	// Users are the users in Spec, with their encrypted password hashes.
	Users []fleet.User `json:"-"`
}

// Instance is one of the group's instances as it runs now.
type Instance struct {
	Node    string     `json:"node"`
	Kind    fleet.Kind `json:"kind"`
	Role    fleet.Role `json:"role,omitempty"`
	Addr    fleet.Addr `json:"addr"`
	Unit    string     `json:"unit"`
	Conf    string     `json:"conf"`
	Dir     string     `json:"dir"`
	Engine  string     `json:"engine"`
	Version string     `json:"version"`
	// Shard is the assigned shard number in a cluster.
	Shard int `json:"shard,omitempty"`
	// Socket is its unix socket, which is kept.
	Socket string `json:"socket,omitempty"`
	// Shared marks a sentinel that stays unmanaged because it or a peer monitors other masters.
	Shared bool `json:"shared,omitempty"`
}

// nodeInstance is an unmanaged instance with its node.
type nodeInstance struct {
	fleet.Unmanaged
	node  string
	alive bool
	// ownKey is set if the node's digests do not use the fleet key.
	ownKey bool
	// named is set if the instance announces a host name.
	named bool
}

// sentinelView is a sentinel with its view of the group's master.
type sentinelView struct {
	nodeInstance
	fleet.UnmanagedMaster
}

type search struct {
	ask       Ask
	all       []nodeInstance
	servers   []nodeInstance
	sentinels []sentinelView
	out       Finding
}

// Find locates the requested group in state's reports and checks whether it can be adopted.
func Find(state fleet.State, ask Ask) Finding {
	s := &search{ask: ask, all: unmanagedInstances(state), out: Finding{Group: ask.Group, Refused: []string{}, Warnings: []string{}, Instances: []Instance{}, Spec: fleet.GroupSpec{Nodes: []string{}}}}
	s.checkName(state)
	if s.refuseIfNotFound() {
		return s.out
	}
	if first, meant := s.selectedCluster(); meant {
		s.cluster(state, first)
		return s.out
	}
	if s.findSentinels(); len(s.sentinels) == 0 {
		return s.out
	}
	s.findServers()
	s.instances(state)
	s.checkAnnounced()
	s.checkSentinels()
	s.checkServers()
	s.suggestPreferredMaster()
	s.checkPasswords()
	s.checkSentinelPasswords()
	s.spec(state)
	return s.out
}

func (s *search) refuse(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.out.Refused, text) {
		s.out.Refused = append(s.out.Refused, text)
	}
}

func (s *search) warn(format string, args ...any) {
	s.out.Warnings = append(s.out.Warnings, fmt.Sprintf(format, args...))
}

// unmanagedInstances returns all unmanaged instances, sorted by node and unit.
func unmanagedInstances(state fleet.State) (out []nodeInstance) {
	for _, rec := range state.Reports {
		for _, u := range rec.Report.Foreign {
			named := slices.Contains(u.Refused, fleet.NeedsHostnameAdoption)
			u.Refused, u.Warned = u.Refusals(), u.Warnings()
			out = append(out, nodeInstance{u, rec.Report.Node, rec.Alive, rec.Report.OwnKey, named})
		}
	}
	slices.SortFunc(out, func(a, b nodeInstance) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.Unit, b.Unit)) })
	return out
}

// checkName refuses a group name that is in use or invalid.
func (s *search) checkName(state fleet.State) {
	if has(state, s.ask.Group) {
		s.refuse("the fleet already has a group %q; adopt under another name or, if that group has never served, remove it first: "+
			"redfleet group remove %s", s.ask.Group, s.ask.Group)
	}
	if !fleet.ValidName(s.ask.Group) {
		s.refuse("%q is not a valid group name; use lower-case letters, digits and hyphens", s.ask.Group)
	}
}

func has(state fleet.State, group string) bool {
	_, created := state.Groups[group]
	named := func(g fleet.GroupSpec) bool { return g.Name == group }
	return created || state.Spec != nil && slices.ContainsFunc(state.Spec.Spec.Groups, named)
}

// findSentinels collects the sentinels that monitor the master, inferring its name if needed.
func (s *search) findSentinels() {
	names := map[string]bool{}
	for _, i := range s.all {
		if i.Sentinel == nil {
			continue
		}
		for _, m := range i.Sentinel.Masters {
			names[m.Name] = true
		}
	}
	known := slices.Sorted(maps.Keys(names))
	if s.ask.MasterName == "" {
		switch len(known) {
		case 1:
			s.ask.MasterName = known[0]
		case 0:
			if !s.refuseUnreadable(fleet.Addr{}, fleet.KindSentinel) {
				s.refuse("no agent reports a responding sentinel or a cluster instance; " +
					"install redfleet on every node of the group and join them")
			}
			s.refuseUnreadable(fleet.Addr{}, fleet.KindRedis) // they may be a cluster
			return
		default:
			s.refuse("the sentinels monitor several masters (%s); choose one with --master-name, or adopt them all with --all", strings.Join(known, ", "))
			return
		}
	}
	s.out.MasterName = s.ask.MasterName
	for _, i := range s.all {
		if i.Sentinel == nil {
			continue
		}
		for _, m := range i.Sentinel.Masters {
			if m.Name == s.ask.MasterName && (s.ask.Server == fleet.Addr{} || m.Addr == s.ask.Server || slices.Contains(m.Replicas, s.ask.Server)) {
				s.sentinels = append(s.sentinels, sentinelView{i, m})
			}
		}
	}
	if len(s.sentinels) == 0 {
		s.refuse("no sentinel monitors a master named %q; monitored masters: %s", s.ask.MasterName, cmp.Or(strings.Join(known, ", "), "none"))
		s.refuseUnreadable(fleet.Addr{}, fleet.KindSentinel)
	}
}

// findServers collects the master and replicas that the sentinels list. Each must be reported by an
// agent.
func (s *search) findServers() {
	var want []fleet.Addr
	for _, v := range s.sentinels {
		want = append(append(want, v.UnmanagedMaster.Addr), v.Replicas...)
	}
	for _, addr := range unique(want) {
		i := slices.IndexFunc(s.all, func(instance nodeInstance) bool { return instance.Kind == fleet.KindRedis && instance.Addr == addr })
		if i < 0 {
			if s.refuseUnreadable(addr, fleet.KindRedis) {
				continue
			}
			s.refuse("the sentinels list a server at %s that no agent reports: join that node, or set its agent to that address; if the "+
				"server no longer exists, send SENTINEL RESET %s to one sentinel at a time", addr, s.ask.MasterName)
			continue
		}
		s.servers = append(s.servers, s.all[i])
	}
}

// refuseUnreadable adds refusals for units that an agent could not inspect and that may be at addr; such
// units often lack an address. A zero addr matches all. It reports whether any matched.
func (s *search) refuseUnreadable(addr fleet.Addr, kind fleet.Kind) (reported bool) {
	host := map[string]string{} // node name to its instances' host
	for _, i := range s.all {
		if i.Addr.Host != "" {
			host[i.node] = i.Addr.Host
		}
	}
	for _, i := range s.all {
		unread := i.Redis == nil && i.Sentinel == nil && len(i.Refused) > 0 && i.Kind == kind
		here := addr == fleet.Addr{} || i.Addr == addr || i.Addr == fleet.Addr{} && host[i.node] == addr.Host
		if !unread || !here {
			continue
		}
		reported = true
		for _, why := range i.Refused {
			s.refuse("%s on %s: %s", i.Unit, i.node, why)
		}
	}
	return reported
}

func (s *search) instances(state fleet.State) {
	shared, alias := s.hasSharedSentinels(), s.alias()
	add := func(instance nodeInstance) {
		i := Instance{Node: instance.node, Kind: instance.Kind, Addr: instance.Addr, Unit: instance.Unit, Conf: instance.Conf, Dir: instance.Dir, Engine: instance.Engine, Version: instance.Version, Socket: instance.Socket.Path}
		mark := fleet.AdoptedInstance{Node: instance.node, Kind: instance.Kind, Addr: instance.Addr, From: fleet.Origin{Unit: instance.Unit, Conf: instance.Conf, Dir: instance.Dir, Socket: instance.Socket}}
		mark.From.Bind = instance.Bind
		if instance.TLS != nil {
			mark.From.Certificate = instance.TLS.Files
		}
		if instance.Redis != nil {
			i.Role = instance.Redis.Role
			if c := instance.Redis.Cluster; c != nil {
				mark.MyID, mark.From.Nodes = c.ID, c.File
			}
		} else if instance.Sentinel != nil {
			mark.MyID, i.Shared = instance.Sentinel.MyID, shared
		}
		if i.Role == fleet.RoleMaster {
			mark.Alias = alias
		}
		s.out.Instances = append(s.out.Instances, i)
		if !i.Shared {
			s.out.Adoption.Instances = append(s.out.Adoption.Instances, mark)
			s.checkBinary(instance, state.Reports[instance.node].Report.Engines)
			s.checkLimits(instance)
		}
		for _, why := range instance.Refused {
			s.refuse("%s on %s: %s", instance.Unit, instance.node, why)
		}
		for _, why := range instance.Warned {
			s.warn("%s on %s: %s", instance.Unit, instance.node, why)
		}
		if !instance.alive {
			s.refuse("the agent on %s is offline, so the node's current state is unknown; on that node, run systemctl start redfleet-agent", instance.node)
		}
	}
	for _, instance := range s.servers {
		add(instance)
	}
	for _, sentinel := range s.sentinels {
		if add(sentinel.nodeInstance); shared {
			s.addSharedSentinel(sentinel)
		}
	}
}

func unique(list []fleet.Addr) []fleet.Addr {
	out := slices.Clone(list)
	slices.SortFunc(out, func(a, b fleet.Addr) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(out)
}

// Record returns a copy of old with f's group marked for adoption, along with its encrypted
// password. old is nil if the fleet has no spec.
func Record(old *fleet.SpecRecord, fleetName string, f Finding, sealed string) fleet.SpecRecord {
	rec := fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: fleetName}}}
	if old != nil {
		rec = *old
	}
	rec.Spec.Groups = append(slices.Clone(rec.Spec.Groups), f.Spec)
	rec.Passwords, rec.Adopt = maps.Clone(rec.Passwords), maps.Clone(rec.Adopt)
	if rec.Passwords == nil {
		rec.Passwords = map[string]string{}
	}
	if rec.Adopt == nil {
		rec.Adopt = map[string]fleet.Adoption{}
	}
	rec.Passwords[f.Group], rec.Adopt[f.Group] = sealed, f.Adoption
	return rec
}
