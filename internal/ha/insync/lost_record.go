package insync

import (
	"fmt"
	"slices"
)

// awaitsRecord returns why a server that started without its record may not store one or vote yet, or "".
//
// It may have been part of the majority that stored a later version than any that it can see now. Consul does not rule that
// out, because its servers use the same disks: an empty one can elect a stale one.
func (s *State) awaitsRecord(f Facts) string {
	if f.Stored.Version > 0 || s.attached { // the level was turned on while an attached server was running
		return ""
	}
	answered := where(f.Peers, func(peer Server) bool {
		return !peer.AskedAt.Before(s.startedAt) && peer.Note.Record.Related(f.Stored)
	})
	keepers := where(answered, func(peer Server) bool { return peer.Note.Record.Version > 0 })
	latest := f.newestRecord()
	members := latest.Members()
	conflicts := func(peer Server) bool {
		return peer.Note.Record.Version == latest.Version && !peer.Note.Record.Equal(latest)
	}
	if slices.ContainsFunc(keepers, conflicts) { // it could have stored either
		return "the servers have conflicting records of the in-sync set; if this lasts, lower the durability level and raise it again"
	}

	everyServer := len(answered) == len(f.Peers)
	// Every majority includes one of the keepers.
	enoughKeepers := len(keepers)+f.majority() > len(f.servers())
	// Only a member can create the next version. This admits new servers, which count towards the majority at once.
	everyMember := len(members) > 0 && !slices.ContainsFunc(members, func(node string) bool { return !includes(keepers, node) })
	if everyServer || enoughKeepers || everyMember {
		return ""
	}
	absent := where(f.Peers, func(peer Server) bool { return !includes(answered, peer.Node) })
	return fmt.Sprintf("the server on %s has lost its record of the in-sync set, and the running servers may have an old one; start %s",
		f.Self.Node, joinNodes(absent, " and "))
}
