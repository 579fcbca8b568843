package fleet

import "time"

// minPromoteAfter is low enough for tests. Values below shortPromoteAfter get a warning.
const (
	minPromoteAfter   = Duration(10 * time.Second)
	shortPromoteAfter = Duration(2 * time.Minute)
)

// recoveryPolicy validates the keys that say when the leader gives up on a dead node.
func (v *validator) recoveryPolicy(path string, g GroupSpec) {
	v.replaceAfter(path+".replace_after", g.ReplaceAfter)
	switch key := path + ".replace_onto_survivors"; {
	case !g.ReplaceOntoSurvivors:
	case g.Topology != Cluster:
		v.errorf(key, "only a cluster can run several servers on a node; remove this line, and add a spare instead")
	case g.ReplaceAfter == 0:
		v.warnf(key, "it has no effect without replace_after; add a line such as replace_after = \"30m\"")
	}
	switch key := path + ".promote_after"; {
	case g.PromoteAfter == 0:
	case g.Topology != Cluster:
		v.errorf(key, "promote_after only applies to a cluster; remove this line")
	case g.PromoteAfter < minPromoteAfter:
		v.errorf(key, "%s is too short; use a time that is longer than a reboot, such as \"5m\"", g.PromoteAfter)
	case g.Durability != "" && g.Durability != Fast:
		v.warnf(key, "after a cold start, a replica may take over without the last writes of its master, although "+
			"durability is %q; remove this line to wait for the master instead", g.Durability)
	case g.PromoteAfter < shortPromoteAfter:
		v.warnf(key, "a master whose node takes %s longer to boot than the others would lose its last writes; use a "+
			"longer time, such as \"5m\"", g.PromoteAfter)
	}
}
