package sim

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// lost records that a node lost all its keys.
func (j *judge) lost(n *node) {
	j.w.clients.lost(n.name, time.Hour)
}

func (j *judge) rolledBack() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lostConsul = true
}

// tookName records that a clone took a node's place. If the original is running, their sentinels
// share an ID, so one epoch can have two leaders and one master's writes can be lost
// (docs/operations/troubleshooting.md, "A node was cloned").
func (j *judge) tookName(of string) {
	lives := slices.ContainsFunc(j.w.nodes, func(n *node) bool { return n.name == of && !j.w.isOff(n.host) })
	j.mu.Lock()
	defer j.mu.Unlock()
	j.nameTaken, j.stoodFor = j.nameTaken || lives, append(j.stoodFor, of)
}

// stoodIn reports whether a clone ever took the node's place.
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

// wiped records a disk loss. behind lists the members whose sentinels had missed the last failover.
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

// twins reports whether two agents ever ran under one node name.
func (j *judge) twins() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.duplicates) > 0
}

// lostForming records that Consul lost an unhealthy group, which only an operator can repair.
func (j *judge) lostForming() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.halfFormed = true
}

// isBack records a Consul snapshot restore.
func (j *judge) isBack() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.backAt = j.w.now()
}

// setBack returns the time of the last Consul snapshot restore, or 0.
func (j *judge) setBack() time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.backAt
}

// keepsSecret records that a node has stored its group password.
func (j *judge) keepsSecret(n *node) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.keeps[n.name] = true
}

// untold records that Consul was restored to before the election. An operator is needed if a member
// had not yet received its goal, password or permission to start.
func (j *judge) untold(members []*node) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, n := range members {
		if _, told := j.epochs[n.name]; !told || !j.keeps[n.name] || j.looking[n.name] {
			j.halfFormed = true
		}
	}
}

// beyond reports whether only an operator can recover the fleet: Consul lost a node's goal, and the
// node lost it too or never received it. After such a Consul loss, status also cannot explain a
// server held because of a late RDB file.
func (j *judge) beyond() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lostConsul && (len(j.lostDisk) > 0 || j.w.late.Load() != nil) || j.halfFormed
}

// planned records which coordinator wrote a goal. Reusing another coordinator's epoch is excused
// after a Consul restore, as long as no report shows that epoch (docs/internals/architecture.md,
// "Epochs and the commit record").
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
