package insync

// ConfirmingSuccessor returns the node of another master that confirms writes, in the stored term or a later one, or
// "". Only a member of the in-sync set can have taken that term, so the local server has no confirmed write that it
// lacks. Of f.Self, only the node is used.
func (f Facts) ConfirmingSuccessor() string {
	for _, peer := range f.Peers {
		its := f
		its.Stored = peer.Note.Record
		current := its.Stored.Related(f.Stored) && its.Stored.Term >= f.Stored.Term
		_, confirms := Confirmed(peer)
		if confirms && current && its.leads(peer) && !f.lost(peer) && !peer.Awaits(f.Self.Node) {
			return peer.Node
		}
	}
	return ""
}
