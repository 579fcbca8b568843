package elect

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The kinds of a StopError, for errors.Is.
var (
	// ErrMissing means that the election is waiting for a node.
	ErrMissing = errors.New("a node is missing")
	// ErrLineages means that two nodes have unrelated replication histories.
	ErrLineages = errors.New("nodes have unrelated data")
	// ErrUnknownLineage means that the origin of a node's data is unknown.
	ErrUnknownLineage = errors.New("data of unknown origin")
	// ErrIdentity means that a node belongs to a group whose record Consul has lost (hazards K5,
	// K8).
	ErrIdentity = errors.New("the group already exists")
	// ErrMemory means that the master's data would exceed maxmemory.
	ErrMemory = errors.New("the data needs more memory")
	// ErrOverride means that the operator named an ineligible node.
	ErrOverride = errors.New("the named initial master cannot be chosen")
)

// StopError explains why an election cannot proceed.
type StopError struct {
	// Kind is one of this package's Err values.
	Kind error
	// Found is the observation, Why the reason to stop, and Do the remedy.
	Found, Why, Do string
	// Nodes lists the affected nodes.
	Nodes []string
}

// Error joins Found, Why and Do.
func (s *StopError) Error() string { return s.Found + ": " + s.Why + "; " + s.Do }

// Unwrap returns Kind.
func (s *StopError) Unwrap() error { return s.Kind }

// checkPreconditions checks the preconditions that do not depend on data. Errors that need an operator take
// precedence over transient ones.
func (e *election) checkPreconditions(override string) error {
	if err := e.checkIdentity(); err != nil {
		return err
	}
	if override != "" && !slices.Contains(e.g.Nodes, override) {
		return &StopError{
			Kind:  ErrOverride,
			Found: fmt.Sprintf("the operator named %s as the initial master of %s", override, e.g.Name),
			Why:   "that node is not a server of the group",
			Do:    fmt.Sprintf("choose one of %s with %s", strings.Join(e.g.Nodes, ", "), overrideCommand(e.g.Name, "NODE")),
			Nodes: []string{override},
		}
	}
	return e.checkMissing()
}

func (e *election) checkIdentity() error {
	carriers := filter(e.all, func(c Candidate) bool { return len(c.GroupIDs) > 0 })
	if len(carriers) == 0 {
		return nil
	}
	return &StopError{
		Kind: ErrIdentity,
		Found: fmt.Sprintf("instances on %s already belong to group %s (%s), but Consul has no record of it",
			nodeList(carriers), e.g.Name, strings.Join(carriers[0].GroupIDs, ", ")),
		Why: "Consul was emptied or restored from an older snapshot, and an existing group is never recreated automatically",
		Do: "restore Consul's data. If it is permanently lost, run redfleet group remove " + e.g.Name + ", then apply again. If this message persists, stop the " +
			"agent and the group's instances on all of these nodes, delete their state but keep the data (delete identity, " +
			"redis.conf and sentinel.conf in the group's directories, and goal.json and the instances' files in the " +
			"agent's directory), and start the agents: the data is then considered in a new election",
		Nodes: names(carriers),
	}
}

func (e *election) checkMissing() error {
	var out, nodes []string
	for _, node := range Nodes(e.g) {
		i := slices.IndexFunc(e.all, func(c Candidate) bool { return c.Node == node })
		switch {
		case i < 0:
			out, nodes = append(out, node+" (no agent has reported)"), append(nodes, node)
		case e.all[i].Out != "":
			out, nodes = append(out, node+" ("+e.all[i].Out+")"), append(nodes, node)
		}
	}
	switch {
	case len(e.g.Nodes) == 0:
		out = append(out, "the spec lists no nodes")
	case len(out) == 0:
		return nil
	}
	return &StopError{
		Kind:  ErrMissing,
		Found: fmt.Sprintf("%d of %d nodes of %s are ready", len(Nodes(e.g))-len(nodes), len(Nodes(e.g)), e.g.Name),
		Why:   "waiting for " + strings.Join(out, ", "),
		Do:    "the group forms when all are ready",
		Nodes: nodes,
	}
}

func conflict(group string, a, b Candidate) error {
	return &StopError{
		Kind:  ErrLineages,
		Found: fmt.Sprintf("%s and %s have unrelated data (%s; %s)", a.Node, b.Node, describe(a), describe(b)),
		Why:   "the node that does not become master would lose its data",
		Do: fmt.Sprintf("choose the data to keep with %s or %s, or move the unwanted data away",
			overrideCommand(group, a.Node), overrideCommand(group, b.Node)),
		Nodes: []string{a.Node, b.Node},
	}
}

func unknownLineage(group string, data []Candidate) error {
	return &StopError{
		Kind: ErrUnknownLineage,
		Found: fmt.Sprintf("%s have data that may be unrelated (%s)",
			nodeList(data), describeOthers(data, "")),
		Why:   "the nodes that do not become master would lose their data",
		Do:    fmt.Sprintf("choose the data to keep with %s", overrideCommand(group, "NODE")),
		Nodes: names(data),
	}
}

func emptyOverride(group string, chosen Candidate, data []Candidate) error {
	return &StopError{
		Kind:  ErrOverride,
		Found: fmt.Sprintf("the operator named %s as the initial master of %s", chosen.Node, group),
		Why:   fmt.Sprintf("that node is empty and would wipe the data of %s", describeOthers(data, chosen.Node)),
		Do: fmt.Sprintf("choose a node with data, as in %s, or move the unwanted data away",
			overrideCommand(group, data[0].Node)),
		Nodes: append([]string{chosen.Node}, names(data)...),
	}
}

// overrideCommand returns the command line that selects node as master.
func overrideCommand(group, node string) string {
	return fmt.Sprintf("`redfleet apply FILE --initial-master %s=%s`", group, node)
}

// describe formats a node's name, replication ID and offset.
func describe(c Candidate) string {
	if c.Dataset.ReplID == "" {
		return fmt.Sprintf("%s: replid unknown, newest file %s", c.Node, formatTime(c.Dataset.Newest))
	}
	return fmt.Sprintf("%s: replid %s, offset %d", c.Node, c.Dataset.ReplID, c.Dataset.Offset)
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "of unknown age"
	}
	return t.UTC().Format(time.RFC3339)
}

func describeOthers(data []Candidate, but string) string {
	var out []string
	for _, c := range data {
		if c.Node != but {
			out = append(out, describe(c))
		}
	}
	return strings.Join(out, "; ")
}

func names(list []Candidate) []string {
	out := make([]string, len(list))
	for i, c := range list {
		out[i] = c.Node
	}
	return out
}

func nodeList(list []Candidate) string { return strings.Join(names(list), ", ") }
