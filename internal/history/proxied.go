package history

import (
	"slices"
	"time"
)

// Proxied is what was counted of the writers that go through proxies.
type Proxied struct {
	Acknowledged int `json:"acknowledged"`
	// Failed are the writes that were not. Noticed are those of them whose proxy the fault did not take away, and
	// InDoubt those of which the proxy said so.
	Failed  int `json:"failed"`
	Noticed int `json:"noticed"`
	InDoubt int `json:"in_doubt"`
	// Lost, LostWaited and Twice are as in Found. Unsent are writes that a server has, of which a proxy said that
	// it had not sent them.
	Lost       int `json:"lost"`
	LostWaited int `json:"lost_waited"`
	Twice      int `json:"twice"`
	Unsent     int `json:"unsent_but_there"`
	// Longest is how long an acknowledged write took, through a proxy that the fault did not take away.
	Longest time.Duration `json:"longest_ns"`
	// Isolated is how long after the fault was made the isolated node's proxy acknowledged its last write. While a
	// node is cut from its peers its own proxy alone reaches its servers, and reaches no others.
	Isolated time.Duration `json:"isolated_ns"`
}

func (p *Proxied) add(o Proxied) {
	p.Acknowledged += o.Acknowledged
	p.Failed += o.Failed
	p.Noticed += o.Noticed
	p.InDoubt += o.InDoubt
	p.Lost += o.Lost
	p.LostWaited += o.LostWaited
	p.Twice += o.Twice
	p.Unsent += o.Unsent
	p.Longest = max(p.Longest, o.Longest)
	p.Isolated = max(p.Isolated, o.Isolated)
}

// proxiedIn counts, for each window, what the writers through a group's proxies saw.
func proxiedIn(g Group, windows []window) []Proxied {
	all := make([]Proxied, len(windows))
	if g.Proxied == nil {
		return all
	}
	gone, there := lost(*g.Proxied, windows), map[Write]bool{}
	for i, w := range windows {
		var found Found
		countLost(*g.Proxied, w, gone[i], &found)
		all[i] = Proxied{Lost: found.Lost, LostWaited: found.LostWaited, Twice: found.Twice}
		for _, write := range g.Proxied.Writes {
			if w.holds(write.End) {
				all[i].count(write, w.fault)
			}
			shows := func(k Kept) bool { return w.holds(k.Time) && k.Writer == write.Writer && k.has(write.Seq) }
			if write.Class == Unsent && !there[write] && slices.ContainsFunc(g.Proxied.Kept, shows) {
				there[write] = true
				all[i].Unsent++
			}
		}
	}
	return all
}

// count takes a write that ended in the window of a fault, which is nil before the first.
func (p *Proxied) count(w Write, f *Fault) {
	taken := f != nil && slices.Contains(f.Takes, w.Node)
	if !w.Acknowledged() {
		if p.Failed++; !taken {
			p.Noticed++
		}
		if w.Class == InDoubt {
			p.InDoubt++
		}
		return
	}
	if p.Acknowledged++; !taken {
		p.Longest = max(p.Longest, w.End-w.Start)
	}
	if f != nil && w.Node == f.Isolated && w.End <= f.healing() {
		p.Isolated = max(p.Isolated, w.End-max(f.Start, f.Made))
	}
}

// healing is until when the fault was there for certain.
func (f Fault) healing() time.Duration {
	if f.Healing > 0 {
		return f.Healing
	}
	return f.Healed
}

// ProxiedAgainstClaim is how many writes through proxies were lost, and how many failed, where none may.
func (r Result) ProxiedAgainstClaim() (lost, failed int) {
	for _, row := range r.Rows {
		for _, c := range row.claims() {
			p := row.Groups[c.Group].Proxied
			if c.Lost == 0 {
				lost += p.Lost
			}
			if c.Unnoticed {
				failed += p.Noticed
			}
		}
	}
	return lost, failed
}
