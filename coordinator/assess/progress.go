package assess

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// maxProgress limits the servers whose progress one message describes.
const maxProgress = 3

// progress returns the work that the online agents report.
func (v *view) progress() (out []fleet.ServerProgress) {
	for _, m := range v.servers {
		if m.agentOnline() && m.inst != nil && m.inst.Progress != nil {
			p := *m.inst.Progress
			out = append(out, fleet.ServerProgress{Node: m.node, Addr: m.addr, Progress: p, Text: p.String()})
		}
	}
	return out
}

// unmentionedProgress describes the work that text does not mention.
func (v *view) unmentionedProgress(text string) (phrases []string) {
	for _, p := range v.progress() {
		name := p.Node
		if v.g.Topology == fleet.Cluster {
			name = fleet.ShardMember{Node: p.Node, Port: p.Addr.Port}.Name()
		}
		if !strings.Contains(text, p.Text) && len(phrases) < maxProgress {
			phrases = append(phrases, name+" is "+p.Text)
		}
	}
	return phrases
}

// WithProgress adds the progress of the group's servers to an operation's reason to wait.
func WithProgress(state fleet.State, group, why string) string {
	g, known := specOf(state, group)
	if !known || why == "" {
		return why
	}
	return strings.Join(append([]string{why}, newView(state, g).unmentionedProgress(why)...), "; ")
}

// IsLoading reports whether a server of the group is loading its data, and so must not be given up.
func IsLoading(a fleet.Assessment) bool {
	return slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Error == "LOADING" })
}
