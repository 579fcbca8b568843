package insync

import (
	"fmt"
	"slices"
	"time"
)

// Age is what a server's stored record has shown about its data directory. It is stored in the same file as the record,
// because a new version overwrites the evidence.
//
// A version is proposed only once a majority has stored the one before. After any number of crashes and power failures,
// every majority therefore has a server that has not skipped a version. If a majority has, some disk has gone back in time.
type Age string

// The ages.
const (
	// Current means that the directory had the previous version when it got this one.
	Current Age = ""
	// Behind means that it has skipped a version. That is normal for a minority, whose nodes or agents were down.
	Behind Age = "behind"
	// Outdated means that it was behind together with a majority. It remains so until the server has synced.
	Outdated Age = "outdated"
)

// After returns the age of a directory once the version next has replaced the stored one.
func (a Age) After(stored, next uint64) Age {
	switch {
	case a == Outdated, next == stored:
		return a
	case next > stored+1:
		return Behind
	}
	return Current
}

// nextAge returns the age to store with r.
func (f Facts) nextAge(r Record) Age {
	master := f.server(f.Stored.Master)
	synced := f.Self.LinkUp && f.Self.Follows == master.Addr && f.Self.durable()
	switch {
	case f.leads(f.Self), f.leads(master) && synced:
		return Current
	case f.Local.Age == Behind && f.majorityIsBehind():
		return Outdated
	}
	return f.Local.Age.After(f.Stored.Version, r.Version)
}

// majorityIsBehind reports whether a majority has skipped a version, and no intact member is left. Empty directories alone
// do not count: their servers start only after an operator has given up the data.
func (f Facts) majorityIsBehind() bool {
	running := where(f.servers(), func(s Server) bool { return !f.lost(s) && s.Note.Record.Related(f.Stored) })
	behind := where(running, func(s Server) bool {
		return s.Note.Age == Outdated || s.Note.Age == Behind && s.Note.Record.Equal(f.Stored)
	})
	hasHistory := func(s Server) bool { return s.Note.Copy != nil && !s.Note.Copy.blank() }
	return len(behind) >= f.majority() && !slices.ContainsFunc(running, f.intact) && slices.ContainsFunc(behind, hasHistory)
}

// isOutdated reports whether a member must not take over, because its directory is probably an old copy. A member whose
// agent was down looks the same, so a current directory with data of no later term clears it. Positions then decide.
func (f Facts) isOutdated(s Server, voters []Server) bool {
	clears := func(other Server) bool {
		own, theirs := s.Note.Copy, other.Note.Copy
		if other.Note.Age != Current || other.Note.Skipped || own == nil || theirs == nil {
			return false
		}
		return theirs.ReplID == own.ReplID || !theirs.After(own.Position)
	}
	suspect := s.Note.Age == Outdated || s.Note.Age == Behind && f.majorityIsBehind()
	return suspect && !f.intact(s) && !slices.ContainsFunc(voters, clears)
}

// lastResort returns the best of the outdated copies, if only an operator or another disk can end the wait.
func (f Facts) lastResort(voters []Server) (best Server, found bool) {
	isLoading := func(s Server) bool { return s.Note.Copy == nil }
	regardless := f.rank(voters, nil)
	if len(regardless) == 0 || len(f.rank(voters, f.outdated(voters))) > 0 || slices.ContainsFunc(voters, isLoading) {
		return Server{}, false
	}
	return regardless[0], true
}

func (f Facts) outdated(voters []Server) []Server {
	return where(voters, func(s Server) bool { return f.isOutdated(s, voters) })
}

func (f Facts) whyOutdated(voters []Server, best Server) string {
	advice := "mount the right data volumes"
	if absent := where(f.Peers, func(s Server) bool { return !includes(voters, s.Node) }); len(absent) > 0 {
		advice += " or start " + joinNodes(absent, " and ")
	}
	return fmt.Sprintf("the copies of all running members are outdated, because Consul has recorded later changes: %s. "+
		"To continue from %s, run this there: redfleet fence %s --force await-newest. That discards %s",
		advice, best.Node, f.Instance, best.Note.Copy.Lacks())
}

// Lacks describes the writes that are lost if the group continues from an outdated copy.
func (c *Copy) Lacks() string {
	if !c.Data {
		return "every key, because this copy is empty"
	}
	if c.At == 0 {
		return "all confirmed writes that this copy lacks"
	}
	return "all writes that were confirmed after " + time.Unix(c.At, 0).UTC().Format(time.DateTime) + " UTC"
}

// MaySwitchDirectory reports whether a server may be restarted from a directory that has covered the one from which it
// started. covering is the age of that directory. Nothing may exist only in the hidden one.
func (s *State) MaySwitchDirectory(f Facts, covering Age) bool {
	if receivedNothing := !s.attached && f.Self.Offset <= 1; receivedNothing {
		return covering == Current || f.Local.Age == Outdated
	}
	// The master's volume came first, and this server has synced into its old copy. Such replicas restart one at a time.
	master := f.server(f.Stored.Master)
	goesFirst := func(peer Server) bool {
		waits := peer.Note.Skipped && peer.Node > f.Self.Node
		return peer.Node != master.Node && (f.lost(peer) || !peer.LinkUp || !peer.durable() && !waits)
	}
	masterHasVolume := !f.lost(master) && f.leads(master) && master.durable() && !s.outdated[master.RunID]
	return s.outdated[f.Self.RunID] && masterHasVolume && !slices.ContainsFunc(f.Peers, goesFirst)
}

// rememberOutdated notes the processes that have started from an outdated directory.
func (s *State) rememberOutdated(f Facts) {
	for _, server := range f.servers() {
		if server.Note.Age != Outdated {
			continue
		}
		if s.outdated == nil {
			s.outdated = map[string]bool{}
		}
		s.outdated[server.RunID] = true
	}
}
