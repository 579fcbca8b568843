package bugs

// inSynchronous returns the bugs of synchronous groups.
func inSynchronous() []Bug {
	const insync = "internal/ha/insync/"
	bug := func(name, file, text, replacement string) Bug {
		return Bug{name, "linearizable, in-sync", InSynchronous, []Edit{{file, text, replacement}}}
	}
	return []Bug{
		bug("a server outside the set takes over", insync+"candidates.go", "slices.SortFunc(candidates,",
			"candidates = append(candidates, where(voters, func(s Server) bool { return !f.Stored.has(s.Node) })...)\n"+
				"slices.SortFunc(candidates,"),
		bug("a restarted member needs no witness", insync+"candidates.go",
			"other.Node != s.Node && !other.Note.Copy.Stale", "true"),
		bug("a stale position counts as a witness", insync+"candidates.go", "!other.Note.Copy.Stale", "true"),
		bug("a restarted member counts as intact", insync+"facts.go",
			"f.Stored.Set[s.Node] == s.RunID", "f.Stored.has(s.Node)"),
		bug("a member that lost its record trusts Consul", insync+"lost_record.go", "f.Stored.Version > 0", "true"),
		bug("the barrier shrinks before the record", insync+"lead.go", "b.Replicas[node] = peer.Addr",
			"if f.lost(peer) {\ncontinue\n}\nb.Replicas[node] = peer.Addr"),
		bug("a full sync does not suspend the barrier", insync+"record.go", "b.FullSyncs == s.FullSyncs", "true"),
		bug("the barrier counts any replica", insync+"record.go", "acknowledged, online := master.Acknowledged[addr]",
			"acknowledged, online := master.Acknowledged[addr]\nfor _, other := range master.Acknowledged {\n"+
				"acknowledged, online = max(acknowledged, other), true\n}"),
		bug("a replica joins without catching up", insync+"lead.go", "return set, joining",
			"for _, peer := range f.Peers {\nif peer.Follows == f.Self.Addr && !f.lost(peer) {\n"+
				"set[peer.Node] = peer.RunID\n}\n}\nreturn set, joining"),
		bug("the set shrinks below a majority", insync+"lead.go", "len(set) >= f.majority()", "true"),
		bug("a proxy releases replies before they are confirmed", "proxy/relay/barrier.go",
			"b.open[0].offset <= confirmed", "confirmed >= 0"),
		bug("a proxy ignores the master's note", "proxy/discovery/note.go",
			"note.HoldsReplies(in.RunID)", "note.HoldsReplies(in.RunID) && false"),
		bug("a restarted replica attaches before its AOF is complete", insync+"next.go",
			"wrong && !s.awaitsAOF(f)", "wrong"),
		{"a final snapshot is used again after later writes", "linearizable, in-sync", InSynchronous, []Edit{
			{"agent/apply/start.go", "m.Final, m.Resumed = converge.FinalState{}, s.Resume", "m.Resumed = s.Resume"},
			{"agent/converge/resume.go", "&& sameAOF", "&& (sameAOF || true)"},
		}},
		{"a busy master counts as dead", "busy-master", InSynchronous, []Edit{
			{insync + "busy.go", "s.Reachable", "false"},
		}},
		{"a working master counts as hung", "busy-master", InSynchronous, []Edit{
			{"agent/synchronous/hang.go", "case kernel.Sleeping:", "case kernel.Sleeping, kernel.Working:"},
		}},
		{"a hung master counts as busy", "hung-master", InSynchronous, []Edit{
			{"agent/synchronous/hang.go", "h.stillFor < limit", "h.stillFor < 10*limit"},
		}},
		{"a replaced master stays blocked", "hung-master", InSynchronous, []Edit{
			{"agent/blocked/watch.go", "!w.wasMaster()", "true"},
		}},
	}
}
