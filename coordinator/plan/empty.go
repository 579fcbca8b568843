package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// withWritten records that a serving group has had data, which must be known after all of its disks are gone.
func withWritten(state fleet.State, rec fleet.Group, p *Plan) fleet.Group {
	if !rec.Written && wroteSinceElection(state, rec) {
		rec.Written = true
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
	}
	return rec
}

// allowEmptyStart sets StartEmpty in the goals of a group that has lost all of its files, if it never had data or an
// operator has given the data up. One request covers every shard of a cluster whose servers are all known to be empty.
// An ephemeral group needs no request, and also gets StartEmpty for its sentinels if most of them are lost.
func allowEmptyStart(goals map[string]*fleet.Goal, state fleet.State, rec fleet.Group, ephemeral bool) {
	shards := map[fleet.Addr][]*fleet.InstanceGoal{} // by first server
	for node := range state.Goals {
		for i := range goalOf(goals, node).Instances {
			if g := &goals[node].Instances[i]; g.GroupID == rec.ID && g.Assigned == fleet.Running && len(g.Servers) > 0 {
				shards[g.Servers[0].Addr] = append(shards[g.Servers[0].Addr], g)
			}
		}
	}
	found, allowed, allEmpty := map[fleet.Addr]shardFiles{}, ephemeral || rec.Fresh && !rec.Written, true
	for key, instances := range shards {
		files := inspectShard(state, instances[0], ephemeral)
		found[key], allowed, allEmpty = files, allowed || files.requested, allEmpty && files.allEmpty
	}
	for key, files := range found {
		start := files.underWay
		automatic := allowed && files.allEmpty && files.waiting != fleet.Addr{}
		if start == nil && (files.requested || automatic) {
			start = &fleet.EmptyStart{Master: files.waiting, AllShards: allEmpty}
		}
		for _, g := range shards[key] {
			g.StartEmpty = start
			if start == nil && ephemeral && g.Kind == fleet.KindSentinel {
				g.StartEmpty = rejoinSentinels(state, g)
			}
		}
	}
}

// rejoinSentinels lets sentinels without files monitor a surviving sentinel's master, if no majority is left to name it.
func rejoinSentinels(state fleet.State, g *fleet.InstanceGoal) (start *fleet.EmptyStart) {
	running := 0
	for _, m := range g.Sentinels {
		r := health.Observe(state, m.Node, fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)).Current()
		if r != nil && r.Sentinel != nil {
			start = &fleet.EmptyStart{Master: r.Sentinel.Master}
			running++
		}
	}
	if running >= fleet.Majority(len(g.Sentinels)) || g.Joining != nil && g.Joining.Await {
		return nil
	}
	return start
}

// shardFiles is what the servers of a shard, or of a group without shards, report about their files.
type shardFiles struct {
	// waiting is a server that finds no data anywhere. requested is set if an operator has told it to start empty.
	waiting   fleet.Addr
	requested bool
	// allEmpty is set if every server is waiting, or is an empty replica.
	allEmpty bool
	// underWay is an earlier permission whose server has not got a role yet.
	underWay *fleet.EmptyStart
}

func inspectShard(state fleet.State, g *fleet.InstanceGoal, ephemeral bool) shardFiles {
	files := shardFiles{allEmpty: true}
	for _, m := range g.Servers {
		node := state.Reports[m.Node]
		r := node.Report.Instance(fleet.NewInstanceID(fleet.KindRedis, g.Group, m.Addr.Port))
		if ephemeral && !node.Alive { // its copy is given up
			continue
		}
		if !node.Alive || r == nil || r.HasCopy() {
			files.allEmpty = false
			continue
		}
		waits := r.AwaitsData() || ephemeral && r.State == fleet.Prepared // without persistence, it awaits no data
		files.allEmpty = files.allEmpty && (waits || r.Redis != nil)
		if waits && !files.requested {
			files.waiting, files.requested = m.Addr, r.Code == fleet.CodeStartEmpty
		}
		for _, was := range state.Goals[m.Node].Instances {
			if was.ID == r.ID && was.GroupID == g.GroupID && was.StartEmpty != nil && was.StartEmpty.Master == m.Addr {
				files.underWay = was.StartEmpty
			}
		}
	}
	return files
}
