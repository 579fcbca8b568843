package replace

import (
	"github.com/redfleet/redfleet/internal/fleet"
)

// Document is what `redfleet node remove -o json` writes.
type Document struct {
	// ID identifies the first operation created, if any. Node and With are the removed node and its replacement.
	ID   string `json:"id"`
	Node string `json:"node"`
	With string `json:"with"`
	// Groups lists the membership changes. Refused and Warnings describe the blocking and the non-blocking problems.
	Groups   []DocumentGroup `json:"groups"`
	Refused  []string        `json:"refused"`
	Warnings []string        `json:"warnings"`
	// Phase and Outcome are the operation's status, which is final with `--wait`.
	Phase   fleet.OperationPhase `json:"phase"`
	Outcome string               `json:"outcome"`
}

// DocumentGroup is one group before and after.
type DocumentGroup struct {
	Group  string     `json:"group"`
	Before Membership `json:"before"`
	After  Membership `json:"after"`
	// Forget lists the addresses that the sentinels know but that are not members.
	Forget []fleet.Addr `json:"forget"`
}

// Membership is a group's nodes and quorum.
type Membership struct {
	Nodes     []string `json:"nodes"`
	Sentinels []string `json:"sentinels"`
	Quorum    int      `json:"quorum"`
}

// Document returns the JSON form of p. Its lists are never null.
func (p Plan) Document() Document {
	d := Document{Node: p.Node, With: p.With, Groups: []DocumentGroup{},
		Refused: append([]string{}, p.Objections()...), Warnings: append([]string{}, p.Warnings...)}
	for _, c := range p.Groups {
		d.Groups = append(d.Groups, DocumentGroup{Group: c.Before.Name, Before: membership(c.Before), After: membership(c.After),
			Forget: append([]fleet.Addr{}, c.Ghosts...)})
	}
	return d
}

func membership(g fleet.GroupSpec) Membership {
	return Membership{Nodes: append([]string{}, g.Nodes...), Sentinels: append([]string{}, g.Sentinel.Nodes...), Quorum: g.Sentinel.Quorum}
}
