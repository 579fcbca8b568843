package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Result is the outcome of checking a history.
type Result struct {
	// Rows has one entry for the time before the first fault, then one per fault.
	Rows  []Row `json:"rows"`
	Total Found `json:"total"`
	// Violations describes each violated claim, with the fault's number.
	Violations []string `json:"violations"`
}

// Row holds the results of one window.
type Row struct {
	// Fault is nil for the time before the first fault.
	Fault *Fault        `json:"fault,omitempty"`
	From  time.Duration `json:"from_ns"`
	To    time.Duration `json:"to_ns"`
	// Groups holds the results per group, and All their aggregate.
	Groups map[string]Found `json:"groups"`
	All    Found            `json:"all"`
	// Restarts lists units that restarted although the fault does not affect them.
	Restarts []string `json:"restarts,omitempty"`
}

// Found holds the measurements of a window.
type Found struct {
	Acknowledged int `json:"acknowledged"`
	// Waited counts acknowledged writes that WAIT confirmed on every replica.
	Waited int `json:"waited"`
	Failed int `json:"failed"`
	// Lost counts acknowledged writes missing from a server at the end of the window. LostWaited is
	// the subset that WAIT confirmed.
	Lost       int `json:"lost"`
	LostWaited int `json:"lost_waited"`
	// Twice counts writes that were applied more than once.
	Twice int `json:"twice"`
	// Dual is how long two servers accepted writes simultaneously.
	Dual time.Duration `json:"dual_ns"`
	// Gap is the longest time without an acknowledged write.
	Gap time.Duration `json:"gap_ns"`
	// Isolated is the time from fault injection to the last write accepted by the isolated node's
	// server, or 0 if there was none.
	Isolated time.Duration `json:"isolated_ns"`
	// StaleMaster counts reads from the master named by Sentinel that missed a previously
	// acknowledged write. Stale is the largest lag of any read, including replica reads.
	StaleMaster int           `json:"stale_master"`
	Stale       time.Duration `json:"stale_ns"`
	// Credentials counts authentication failures.
	Credentials int `json:"credentials"`
	// Unasked counts unexpected unit restarts. It is set only in Row.All and the total, since a
	// unit may belong to no group.
	Unasked int `json:"unasked_restarts"`
	// Proxied is counted separately, so that clients waiting in a proxy cannot hide a gap for
	// direct clients.
	Proxied Proxied `json:"proxied,omitzero"`
}

// Check measures a history and compares the results with its claims.
func Check(h History) Result {
	var r Result
	windows := windowsOf(h)
	gone, proxied := map[string][]map[string][]Write{}, map[string][]Proxied{}
	for _, g := range h.Groups {
		gone[g.Name], proxied[g.Name] = lost(g, windows), proxiedIn(g, windows)
	}
	for i, w := range windows {
		row := Row{Fault: w.fault, From: w.from, To: w.to, Groups: map[string]Found{}}
		row.Restarts = unexpectedRestarts(h.Units, w)
		for _, g := range h.Groups {
			found := Found{Proxied: proxied[g.Name][i]}
			countWrites(g, w, &found)
			countProbes(g, w, &found)
			countReads(g, w, &found)
			countLost(g, w, gone[g.Name][i], &found)
			row.Groups[g.Name] = found
			row.All.Add(found)
		}
		row.All.Unasked = len(row.Restarts)
		r.Total.Add(row.All)
		r.Rows = append(r.Rows, row)
		r.Violations = append(r.Violations, row.violations()...)
	}
	return r
}

// window is the time from the start of one fault to the start of the next.
type window struct {
	fault    *Fault
	from, to time.Duration
}

func (w window) holds(t time.Duration) bool { return t >= w.from && t < w.to }

func windowsOf(h History) []window {
	all := []window{{from: 0, to: h.Length + 1}}
	for i := range h.Faults {
		f := &h.Faults[i]
		all[len(all)-1].to = f.Start
		all = append(all, window{fault: f, from: f.Start, to: h.Length + 1})
	}
	return all
}

// Add sums the counters and keeps the maximum of each duration.
func (f *Found) Add(o Found) {
	f.Acknowledged += o.Acknowledged
	f.Waited += o.Waited
	f.Failed += o.Failed
	f.Lost += o.Lost
	f.LostWaited += o.LostWaited
	f.Twice += o.Twice
	f.StaleMaster += o.StaleMaster
	f.Credentials += o.Credentials
	f.Unasked += o.Unasked
	f.Dual = max(f.Dual, o.Dual)
	f.Gap = max(f.Gap, o.Gap)
	f.Isolated = max(f.Isolated, o.Isolated)
	f.Stale = max(f.Stale, o.Stale)
	f.Proxied.add(o.Proxied)
}

// violations returns the window's violated claims. A window without a fault allows no lost writes,
// restarts or dual masters.
func (r Row) violations() (bad []string) {
	name := "before the first fault"
	if f := r.Fault; f != nil {
		name = fmt.Sprintf("fault %d (%s, %s)", f.Number, f.Kind, f.Target)
		if f.Whole == 0 && f.Why == "" {
			bad = append(bad, name+": did not recover, and no reason was reported")
		}
		for _, b := range f.Broken {
			bad = append(bad, name+": "+b)
		}
	}
	for _, c := range r.claims() {
		for _, b := range c.broken(r.Groups[c.Group]) {
			bad = append(bad, fmt.Sprintf("%s: group %s: %s", name, c.Group, b))
		}
	}
	for _, u := range r.Restarts {
		bad = append(bad, name+": "+u+" was restarted unexpectedly")
	}
	return bad
}

func (r Row) claims() (claims []Claim) {
	if r.Fault != nil {
		return r.Fault.Claims
	}
	for _, name := range slices.Sorted(maps.Keys(r.Groups)) {
		claims = append(claims, Claim{Group: name, Isolated: Unclaimed, Gap: Unclaimed, Unnoticed: true})
	}
	return claims
}

// broken describes each limit of the claim that f exceeds.
func (c Claim) broken(f Found) (bad []string) {
	count := func(what string, found, most int) {
		if most != Unclaimed && found > most {
			bad = append(bad, fmt.Sprintf("%s (limit %d)", Counted(found, what), most))
		}
	}
	span := func(what string, found, most time.Duration) {
		if most != Unclaimed && found > most {
			bad = append(bad, fmt.Sprintf("%s for %d ms (limit %d ms)", what, found.Milliseconds(), most.Milliseconds()))
		}
	}
	count("acknowledged writes were lost", f.Lost, c.Lost)
	count("writes confirmed by every replica (WAIT) were lost", f.LostWaited, c.LostWaited)
	count("writes were duplicated", f.Twice, 0)
	count("logins were refused", f.Credentials, 0)
	span("two servers accepted writes simultaneously", f.Dual, c.Dual)
	span("a partitioned server accepted writes", f.Isolated, c.Isolated)
	span("clients had no master", f.Gap, c.Gap)
	p := f.Proxied
	count("writes through a proxy were lost", p.Lost, c.proxiedLost())
	count("writes through a proxy and confirmed by every replica (WAIT) were lost", p.LostWaited, c.LostWaited)
	count("writes through a proxy were duplicated", p.Twice, 0)
	count("writes were applied that a proxy reported as not sent", p.Unsent, 0)
	if c.Unnoticed {
		count("writes through a proxy failed", p.Noticed, 0)
	}
	span("the proxy on a partitioned node acknowledged writes", p.Isolated, c.Fenced)
	return bad
}

// Counted puts n before a clause about writes or logins, and makes the clause singular if n is 1.
func Counted(n int, clause string) string {
	if n == 1 {
		clause = strings.NewReplacer("writes", "write", "logins", "login", "were", "was").Replace(clause)
	}
	return fmt.Sprintf("%d %s", n, clause)
}

// unexpectedRestarts returns the distinct units that restarted or stopped in the window and are not in
// Fault.Touches.
func unexpectedRestarts(units []Unit, w window) (found []string) {
	type key struct{ node, unit string }
	last := map[key]Unit{}
	for _, u := range units {
		k := key{u.Node, u.Unit}
		was, known := last[k]
		last[k] = u
		if !known || was.Run == u.Run || was.Run == "" || !w.holds(u.Time) || touched(w.fault, u) {
			continue
		}
		if name := fmt.Sprintf("%s on %s", u.Unit, u.Node); !slices.Contains(found, name) {
			found = append(found, name)
		}
	}
	return found
}

func touched(f *Fault, u Unit) bool {
	if f == nil {
		return false
	}
	return slices.ContainsFunc(f.Touches, func(t Touch) bool {
		return t.Node == u.Node && (t.Unit == "" || t.Unit == u.Unit)
	})
}
