package sim

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// lost: a node does not hold any more what it held.
func (j *judge) lost(n *node) {
	j.w.clients.lost(n.name, time.Hour)
}

func (j *judge) rolledBack() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lostConsul = true
}

// tookName: a second machine is a member in the place of a node. Where that one has power their
// sentinels have one id, so that two of them can be elected in one epoch, and what one of the
// masters took is lost (docs/operations/troubleshooting.md, "A node was cloned").
func (j *judge) tookName(of string) {
	lives := slices.ContainsFunc(j.w.nodes, func(n *node) bool { return n.name == of && !j.w.isOff(n.host) })
	j.mu.Lock()
	defer j.mu.Unlock()
	j.nameTaken, j.stoodFor = j.nameTaken || lives, append(j.stoodFor, of)
}

// stoodIn: a second machine was a member in the place of this node.
func (j *judge) stoodIn(of string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Contains(j.stoodFor, of)
}

func (j *judge) twoAsOne() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.nameTaken
}

// wiped: a node's disk went. behind is what the function of that name said before.
func (j *judge) wiped(n *node, behind []string) {
	var members []string
	for _, m := range j.w.members() {
		members = append(members, m.name)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lostDisk[n.name], j.wipedEver[n.name] = true, true
	delete(j.epochs, n.name)
	delete(j.keeps, n.name)
	j.acted.wiped(n.name)
	j.seats.wiped(n.name, members, behind)
}

// twins: a second agent ran under a node's name.
func (j *judge) twins() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.duplicates) > 0
}

// lostForming: Consul lost a group that was not whole; nothing but an operator can
// make it whole from there.
func (j *judge) lostForming() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.halfFormed = true
}

// isBack: Consul was set back to a snapshot now.
func (j *judge) isBack() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.backAt = j.w.now()
}

// setBack is when Consul was last set back to a snapshot; 0 where it never was.
func (j *judge) setBack() time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.backAt
}

// keepsSecret: a node has the password of its group on disk now.
func (j *judge) keepsSecret(n *node) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.keeps[n.name] = true
}

// untold: Consul was set back to before the group was decided. Where one of its members
// was not told by then, not of its password, or not that it may start, nobody
// but an operator tells it.
func (j *judge) untold(members []*node) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, n := range members {
		if _, told := j.epochs[n.name]; !told || !j.keeps[n.name] || j.looking[n.name] {
			j.halfFormed = true
		}
	}
}

// beyond: what is left of the fleet does not say any more what a node was for: Consul
// lost it, and so did the node's disk, or the node was not told yet. Only an operator
// brings that back. Status does not say either then why a server is held over a snapshot
// that came late.
func (j *judge) beyond() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lostConsul && (len(j.lostDisk) > 0 || j.w.late.Load() != nil) || j.halfFormed
}

// planned: a coordinator wrote a goal. It cannot know that another one has used its epoch where Consul was set
// back to before that, and no report tells of it yet (docs/internals/architecture.md, "Epochs and the commit record").
func (j *judge) planned(by *process, value []byte) {
	var g fleet.Goal
	if json.Unmarshal(value, &g) != nil {
		return
	}
	key := goalKey(g.Node, g)
	j.mu.Lock()
	again := j.backAt > 0 && j.planners[key] != nil && j.planners[key] != by
	j.planners[key] = by
	j.mu.Unlock()
	if !again {
		return
	}
	now, _ := j.w.records()
	for _, r := range now.Reports {
		if r.Report.Epoch >= g.Epoch {
			return
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unknowable[key] = true
}
