package adopt

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Survey is all that runs on a fleet's machines and is not redfleet's own work.
type Survey struct {
	Fleet string `json:"fleet"`
	// Groups are those that are not adopted yet, Adopted the names of the others.
	Groups  []Finding `json:"groups"`
	Adopted []string  `json:"adopted"`
	// Others says what belongs to no group, and stays as it is.
	Others []string `json:"others"`
}

// All judges each master that a sentinel watches and each cluster, as if those before it that can be were adopted.
// A group is named after its master. ask names neither.
func All(w fleet.World, ask Ask) Survey {
	out := Survey{Fleet: ask.Fleet, Groups: []Finding{}, Adopted: []string{}, Others: []string{}}
	placed := map[fleet.Addr]bool{}
	marked := Marked(w)
	for _, name := range slices.Sorted(maps.Keys(marked)) {
		out.Adopted = append(out.Adopted, name)
		for _, i := range marked[name].Instances {
			placed[i.Addr] = true
		}
	}
	all, names := foreigners(w), map[string]bool{}
	for _, one := range slices.Concat(watched(all), clustered(all)) {
		if placed[one.Server] {
			continue
		}
		ask.Group, ask.MasterName, ask.Server = freeName(w, one.Group, names), one.MasterName, one.Server
		f := Find(w, ask)
		out.Groups, names[f.Group], placed[one.Server] = append(out.Groups, f), true, true
		for _, i := range f.Instances {
			placed[i.Addr] = true
		}
		if len(f.Refused) == 0 {
			rec := Record(w.Spec, ask.Fleet, f, "")
			w.Spec = &rec
		}
	}
	for _, p := range all {
		if !placed[p.Addr] && p.Sentinel == nil {
			out.Others = append(out.Others, p.Unit+" on "+p.node+": "+cmp.Or(strings.Join(p.Refused, "; "), "no sentinel is reported to watch it"))
		}
	}
	return out
}

// Marked are the groups that are adopted, or about to be.
func Marked(w fleet.World) map[string]fleet.Adoption {
	out := map[string]fleet.Adoption{}
	if w.Spec != nil {
		maps.Copy(out, w.Spec.Adopt)
	}
	for name, rec := range w.Groups {
		if rec.Adopted != nil {
			out[name] = *rec.Adopted
		}
	}
	return out
}

// watched asks for each of those masters.
func watched(all []placed) (out []Ask) {
	for _, m := range masters(all) {
		out = append(out, Ask{Group: m.Name, MasterName: m.Name, Server: m.Addr})
	}
	return out
}

// clustered asks for the cluster of each instance that is in one.
func clustered(all []placed) (out []Ask) {
	for _, p := range members(all) {
		out = append(out, Ask{Group: "cluster", Server: p.Addr})
	}
	return out
}

// masters are what each sentinel watches, by port and name.
func masters(all []placed) (out []fleet.ForeignMaster) {
	for _, p := range all {
		if p.Sentinel != nil {
			out = append(out, p.Sentinel.Masters...)
		}
	}
	slices.SortStableFunc(out, func(a, b fleet.ForeignMaster) int {
		return cmp.Or(a.Addr.Port-b.Addr.Port, cmp.Compare(a.Name, b.Name))
	})
	return out
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// freeName makes a group's name of a master's: "Shop_Cache" gives shop-cache, and shop-cache-2 where that is taken.
func freeName(w fleet.World, master string, given map[string]bool) string {
	stem := strings.Trim(notInName.ReplaceAllString(strings.ToLower(master), "-"), "-")
	name := stem
	for n := 2; given[name] || has(w, name); n++ {
		name = stem + "-" + strconv.Itoa(n)
	}
	return name
}
