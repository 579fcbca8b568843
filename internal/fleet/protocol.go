package fleet

// Protocol numbers what the daemons of this version understand. Agents and proxies report it, and the leader publishes
// it in the flags of its lease. It is also the newest spec format. Raise it once in a release that adds a setting which
// an older daemon would ignore.
const Protocol = 7

// AgentSetting returns the first key of g that an agent below protocol 7 would ignore, or "".
func (g GroupSpec) AgentSetting() string {
	if g.OnIsolation != "" {
		return "on_isolation"
	}
	return ""
}

// Protocol7Setting returns the first key of g that a coordinator below protocol 7 would drop, or "".
func (g GroupSpec) Protocol7Setting() string {
	return g.AgentSetting()
}

// WhyTooOld returns why a node's agent would ignore a setting of g, or "".
func (g GroupSpec) WhyTooOld(r Report) string {
	key := g.AgentSetting()
	if key == "" || r.Protocol >= 7 {
		return ""
	}
	return "the group has " + key + ", and the agent on " + r.Node + " runs an older version: upgrade it first"
}
