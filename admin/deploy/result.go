package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Result is the JSON of `deploy`, `pull` and `uninstall`.
type Result struct {
	Fleet string `json:"fleet"`
	// Dir is the directory with the fleet's secrets.
	Dir string `json:"dir"`
	// Changed is true if anything was changed or, in a dry run, would be. Verified is true if all checks passed.
	Changed  bool         `json:"changed"`
	Verified bool         `json:"verified"`
	DryRun   bool         `json:"dry_run"`
	Hosts    []HostResult `json:"hosts"`
	// Spec describes the changes of the spec, and Notes what needs attention.
	Spec   []string      `json:"spec"`
	Notes  []string      `json:"notes"`
	Groups []GroupResult `json:"groups"`
	// WithoutBackups lists the groups that are no cache and have no backup schedule.
	WithoutBackups []string `json:"without_backups,omitempty"`
	// WebUI lists the URLs of the web UI. TokenFile has a token with which to sign in.
	WebUI     []string `json:"web_ui,omitempty"`
	TokenFile string   `json:"token_file,omitempty"`
}

// HostResult is one host of a Result.
type HostResult struct {
	Name    string   `json:"name"`
	Address string   `json:"address"`
	Roles   []string `json:"roles"`
	// Changes describes what was changed on the host. The wording can change.
	Changes []string `json:"changes"`
}

// GroupResult tells clients how to connect to a group.
type GroupResult struct {
	Name string `json:"name"`
	// TLS is true if the group accepts only TLS.
	TLS bool `json:"tls"`
	// ClientCertificate is true if clients of Proxies need a certificate, or if a group with TLS has no proxy.
	ClientCertificate bool `json:"client_certificate"`
	// User is the user for applications. It is absent if they use the group password.
	User string `json:"user,omitempty"`
	// Synchronous is true if the group has synchronous durability, which only the clients of Proxies get.
	Synchronous bool `json:"synchronous,omitempty"`
	// Address is the virtual address or the name that the proxies share, if they have one.
	Address *fleet.Addr `json:"address,omitempty"`
	// Proxies lists the addresses that route to the master. Sentinels and MasterName are for Sentinel clients.
	Proxies    []fleet.Addr `json:"proxies"`
	Sentinels  []fleet.Addr `json:"sentinels"`
	MasterName string       `json:"master_name,omitempty"`
	// Servers lists the first server of each node.
	Servers []fleet.Addr `json:"servers"`
}

func (s *session) newResult() *Result {
	return &Result{Fleet: s.Fleet, Dir: s.Dir, Hosts: []HostResult{}, Spec: []string{}, Notes: []string{}, Groups: []GroupResult{}}
}

func (s *session) hostNames() string {
	if len(s.all) > 5 {
		return text.Count(len(s.all), "host")
	}
	return text.List(namesOf(s.all))
}

func namesOf(hosts []*host) (names []string) {
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

func (d *directory) groupNames() (names []string) {
	for _, g := range d.spec.Groups {
		names = append(names, "group "+g.Name)
	}
	return names
}

// describe returns the planned changes and the notes.
func (r *run) describe() *Result {
	result := r.newResult()
	result.DryRun = r.request.DryRun
	result.Notes = append(result.Notes, r.hostNotes()...)
	for _, h := range r.all {
		changes := h.changes()
		if r.replacing(h) {
			changes = append(changes, changeReplace(h))
			result.Notes = append(result.Notes, r.stillKnows(h.Replaces))
		}
		if r.takesName(h) {
			result.Notes = append(result.Notes, r.stillKnows("the former "+h.Name))
		}
		result.Hosts = append(result.Hosts, HostResult{h.Name, h.Address, h.Roles, changes})
		result.Changed = result.Changed || len(changes) > 0 || r.request.FixKernel
	}
	r.describeAccess(result)
	result.WithoutBackups = withoutBackups(slices.Concat(r.spec.Groups, r.unlistedGroups()))
	if shared := r.TokenFile(policy.RoleCoordinator); exists(shared) && r.usesTokens() &&
		!slices.ContainsFunc(r.all, func(h *host) bool { return h.plan.manual }) {
		result.Notes = append(result.Notes, "each coordinator gets its own token; afterwards, delete the shared one from Consul, and "+shared)
	}
	result.Notes = slices.Concat(result.Notes, r.adoptionNotes(), r.tlsNotes(), r.plaintextNotes(), r.receiverNotes())
	return result
}

// withoutBackups returns the names of the groups whose data should be backed up, and is not. A cache evicts any key, or
// keeps none on disk.
func withoutBackups(groups []fleet.GroupSpec) (names []string) {
	for _, g := range groups {
		config := g.WithDurability()
		evicts := strings.HasPrefix(strings.ToLower(config.Value("maxmemory-policy")), "allkeys-")
		isCache := evicts || !config.Persistent() && !config.Saves()
		if !isCache && g.Backup.Interval() == 0 {
			names = append(names, g.Name)
		}
	}
	return names
}

// sharedAddress returns the address at which a group's proxies can stand in for each other, or nil. Like redfleet url, it
// prefers a virtual address to a name.
func sharedAddress(proxies []fleet.ProxyReport, port int) *fleet.Addr {
	for i, p := range proxies {
		sameName := func(other fleet.ProxyReport) bool { return other.Hostname == p.Hostname }
		if p.Virtual != "" {
			return &fleet.Addr{Host: p.Virtual, Port: port}
		} else if fleet.CertifiableHost(p.Hostname) && slices.ContainsFunc(proxies[i+1:], sameName) {
			return &fleet.Addr{Host: p.Hostname, Port: port}
		}
	}
	return nil
}

// hostNotes returns each note once, with the hosts to which it applies.
func (r *run) hostNotes() (notes []string) {
	noted := map[string][]string{}
	for _, h := range r.all {
		for _, note := range h.plan.notes {
			noted[note] = append(noted[note], h.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.members)) {
		if !slices.ContainsFunc(r.all, func(h *host) bool { return h.Name == name || h.Replaces == name }) {
			note := fmt.Sprintf("still a member of Consul, but not in %s; remove it with redfleet uninstall, or name it in replaces", setup.HostsFile)
			noted[note] = append(noted[note], name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(noted)) {
		notes = append(notes, strings.Join(noted[note], ", ")+": "+note)
	}
	return notes
}

// describeAccess adds the addresses of the web UI, and a note on what accepts plaintext.
func (r *run) describeAccess(result *Result) {
	var open []string
	for _, h := range r.all {
		if h.Has(specfile.RoleProxy) && !r.hosts.Secure && h.facts.proxy.TLS == fleet.TLSBoth {
			open = append(open, "the proxies accept passwords in plaintext")
		}
		c, scheme := h.facts.coordinator, "https://"
		if !h.Has(specfile.RoleCoordinator) || c.HTTP == "off" || !r.usesTokens() { // without ACLs, it listens only on loopback
			continue
		}
		if !r.hosts.Secure && !c.HTTPS {
			scheme, open = "http://", append(open, "the web UI takes tokens over HTTP")
		}
		result.WebUI = append(result.WebUI, scheme+cmp.Or(c.HTTP, fleet.Addr{Host: h.Address, Port: fleet.PagePort}.String())+"/")
		result.TokenFile = r.TokenFile(policy.RoleOperator)
	}
	if slices.Sort(open); len(open) > 0 {
		result.Notes = append(result.Notes, fmt.Sprintf("%s; set secure = true in %s to require TLS", text.List(slices.Compact(open)), r.path(setup.HostsFile)))
	}
}

func (r *Result) addSpec(changed bool, lines []specdiff.Line, levels []fleet.LevelChoice) {
	r.Changed = r.Changed || changed
	r.Notes = append(r.Notes, fleet.DescribeLevels(levels)...)
	for _, l := range lines {
		if l.Effect != specdiff.Refused {
			r.Spec = append(r.Spec, fmt.Sprintf("group %s: %s (%s: %s)", l.Group, l.Change(), l.Effect, l.Reason))
		}
	}
}

// describeGroups sets the addresses in the result. It fails while a proxy does not serve a group yet.
func (r *run) describeGroups(ctx context.Context) error {
	state, err := r.load(ctx)
	if err != nil {
		return err
	}
	addresses := func(nodes []string, port int) []fleet.Addr {
		all := []fleet.Addr{}
		for _, node := range nodes {
			all = append(all, fleet.Addr{Host: state.Reports[node].Report.Address, Port: port})
		}
		return all
	}
	r.result.Groups = r.result.Groups[:0]
	for _, g := range specOf(state).WithDefaults().Groups {
		group := GroupResult{Name: g.Name, TLS: g.TLS == fleet.TLSOn, Proxies: []fleet.Addr{}, MasterName: g.Sentinel.MasterName,
			Sentinels: addresses(g.Sentinel.Nodes, g.Sentinel.Port), Servers: addresses(g.Nodes, g.Port), Synchronous: g.IsSynchronous(),
			User: state.Groups[g.Name].UserList.UserForApplications()}
		var serving []fleet.ProxyReport
		for _, h := range r.where(func(h *host) bool { return h.Has(specfile.RoleProxy) }) {
			report := state.Proxies[h.Name].Report
			i := slices.IndexFunc(report.Groups, func(p fleet.ProxyGroup) bool {
				return p.Group == g.Name && (p.State == fleet.RouteActive || p.State == fleet.RouteIdle)
			})
			switch {
			case i >= 0 && !report.Local:
				group.Proxies = append(group.Proxies, fleet.Addr{Host: report.Address, Port: report.Groups[i].Port})
				serving = append(serving, report)
				group.Address = cmp.Or(group.Address, sharedAddress(serving, report.Groups[i].Port))
				group.ClientCertificate = group.ClientCertificate || group.TLS && !report.OptionalClientCerts
			case i < 0 && len(proxyGroups(h.Host, h.facts)) == 0 && !g.OpensDefault(): // no proxy serves an open group
				return fmt.Errorf("the proxy on %s does not serve group %s; see: redfleet status", h.Name, g.Name)
			}
		}
		group.ClientCertificate = group.ClientCertificate || group.TLS && len(group.Proxies) == 0
		r.result.Groups = append(r.result.Groups, group)
	}
	return nil
}
