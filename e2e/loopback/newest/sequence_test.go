package newest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/restartlog"
)

// kind is the kind of group that a sequence runs on.
type kind string

const (
	withAOF       kind = "aof"
	withSnapshots kind = "snapshots"
	cluster       kind = "cluster"
	// withRareSnapshots keeps the default save points, so that only a clean stop saves during a sequence.
	withRareSnapshots kind = "rare snapshots"
)

func (k kind) hasAOF() bool { return k == withAOF || k == cluster }

// downAfter is the group's down_after or node_timeout.
func (k kind) downAfter() time.Duration {
	if k == cluster {
		return 5 * time.Second
	}
	return 3 * time.Second
}

// sequence is one test case. The package comment lists the steps. In a Sentinel group, n1 is the first master.
type sequence struct {
	name  string
	kind  kind
	steps []string
	// repeat is the command that plays the sequence again.
	repeat string
}

func nodeNames() []string { return []string{"n1", "n2", "n3"} }

// generate returns the sequence of a seed. Of five consecutive seeds, one is for a cluster. Two of seven cut
// the power during a restart, and 42 cover each phase of it with each set of nodes.
func generate(seed uint64) sequence {
	g := generator{
		Rand: rand.New(rand.NewPCG(seed, 0)), away: map[string]string{},
		kind: []kind{cluster, withAOF, withSnapshots, withAOF, withSnapshots}[seed%5],
	}
	if rest := seed % 7; rest == 1 || rest == 2 {
		g.cutRestart(seed/7*2 + rest)
	} else {
		g.faults()
	}
	return sequence{fmt.Sprint("seed-", seed), g.kind, g.steps, fmt.Sprint("make test-newest SEED=", seed)}
}

func (g *generator) faults() {
	g.wait(1, 3)
	if g.IntN(3) == 0 { // only one disk, so that a majority remains
		g.victim, g.damage = g.pick("n1", "n1", "n2", "n3"), g.pick("wipe", "rollback", "revert")
		if g.damage != "wipe" {
			g.add("copy", g.victim)
			g.wait(3, 4)
		}
	}
	if g.IntN(4) == 0 {
		g.randomFaults()
	} else {
		g.staleMember()
	}
}

type generator struct {
	*rand.Rand
	kind  kind
	steps []string
	// away has the action that took each absent node away.
	away map[string]string
	// damage is applied to the disk of victim when that node is first down.
	victim, damage string
	// tilt is set once a sentinel has been resumed.
	tilt bool
}

func (g *generator) pick(options ...string) string { return options[g.IntN(len(options))] }

func (g *generator) add(action string, arg any) {
	g.steps = append(g.steps, fmt.Sprint(action, " ", arg))
}

func (g *generator) wait(least, most int) {
	if seconds := least + g.IntN(most-least+1); seconds > 0 {
		g.add("wait", seconds)
	}
}

func (g *generator) shuffled(nodes []string) []string {
	g.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

func (g *generator) takeAway(action string, nodes ...string) {
	g.add(action, strings.Join(nodes, ","))
	for _, node := range nodes {
		g.away[node] = action
	}
}

func (g *generator) start(node string) {
	if g.away[node] == "pause" {
		g.tilt = g.kind != cluster
	} else if node == g.victim {
		g.add(g.damage, node)
		g.victim = ""
	}
	g.add("start", node)
	delete(g.away, node)
}

// await leaves time for a wrong promotion. That can take 30 s longer if it needs the vote of a resumed sentinel.
func (g *generator) await() {
	if g.tilt && g.IntN(2) == 0 {
		g.add("await", 40)
	} else {
		g.add("await", 12)
	}
	g.tilt = false
}

// staleMember takes one node away, lets the others take writes and fail, and starts the nodes in any order.
func (g *generator) staleMember() {
	stale := g.pick("n1", "n2", "n2", "n3", "n3")
	g.takeAway(g.pick("kill", "kill", "stop", "shutdown", "pause", "pause"), stale)
	g.add("await", 12)
	g.wait(4, 6)
	others := g.shuffled(slices.DeleteFunc(nodeNames(), func(node string) bool { return node == stale }))
	switch g.IntN(6) {
	case 0, 1:
		g.takeAway("kill", others...)
	case 2:
		others = others[:1]
		g.takeAway(g.pick("kill", "stop", "shutdown"), others...)
	default:
		for _, node := range others {
			g.takeAway(g.pick("kill", "kill", "stop", "shutdown", "shutdown", "pause"), node)
			g.wait(0, 2)
		}
	}
	order := slices.Insert(g.shuffled(others), min(len(others), []int{0, 0, 1, 1, 2}[g.IntN(5)]), stale)
	for _, node := range order {
		g.start(node)
		switch {
		case len(g.away) == 2:
			g.wait(0, 4)
		case len(g.away) == 1 && g.IntN(5) > 0:
			g.await()
		}
	}
}

// cutRestart cuts the power during a replica's planned restart: its own, also the master's, or that of all nodes.
// The master returns last. If the third node is stale, only the replica's files can keep it from taking over.
func (g *generator) cutRestart(variant uint64) {
	if !g.kind.hasAOF() {
		g.kind = withAOF
	}
	replicas := g.shuffled([]string{"n2", "n3"})
	replica, other := replicas[0], replicas[1]
	phase, cut := restartlog.Targets()[variant%4], []string{replica, "n1", other}[:1+variant%3]
	g.steps = append(g.steps, "enlarge")
	g.wait(2, 3)
	if len(cut) == 3 && g.kind != cluster && g.IntN(2) == 0 {
		cut = cut[:2]
		g.takeAway("kill", other)
		g.wait(4, 5)
	}
	if phase != restartlog.Saving {
		g.takeAway(g.pick("stop", "shutdown"), replica)
		g.wait(0, 2)
		g.start(replica)
	}
	g.add(string(phase), replica)
	g.add("wait", g.pick("0", "0.1", "0.5", "1"))
	g.takeAway("kill", cut...)
	for _, node := range g.shuffled(replicas) {
		if g.away[node] != "" {
			g.start(node)
		}
	}
	if g.away["n1"] != "" {
		g.await()
		g.start("n1")
	}
}

// randomFaults adds faults and starts in no particular pattern.
func (g *generator) randomFaults() {
	for range 5 + g.IntN(4) {
		node := g.pick(nodeNames()...)
		switch {
		case g.away[node] == "pause" && g.IntN(4) == 0:
			g.takeAway("kill", node)
		case g.away[node] != "":
			g.start(node)
		case g.IntN(6) == 0:
			g.add("crash", node)
		default:
			g.takeAway(g.pick("kill", "kill", "stop", "shutdown", "pause"), node)
		}
		g.wait(0, 5)
	}
	for _, node := range g.shuffled(nodeNames()) {
		if g.away[node] != "" {
			g.start(node)
		}
	}
}
