package site

import (
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Promotion is what promoting a site would do now.
type Promotion struct {
	// Node is the one that would be the master, and Offset how far it is.
	Node   string `json:"node"`
	Offset int64  `json:"offset"`
	Keys   int64  `json:"keys"`
	// Planned: the other site's master is stopped first, and nothing is lost.
	Planned bool `json:"planned"`
	// Behind is how many bytes the other site's servers that answer have beyond that; nil where none tells.
	Behind *int64 `json:"behind_bytes"`
	// HeardS is how many seconds ago the link was last heard, or was given up; nil where it has not been since the server's start.
	HeardS *float64 `json:"last_heard_s"`
	Says   string   `json:"says"`

	Holds fleet.SiteData `json:"-"`
	To    fleet.Site     `json:"-"`
}

// Promote says it of a site that stands so, by what all servers answer.
func Promote(is fleet.Site, own, others Servers) (p Promotion, err error) {
	ready := own.Those(func(s Server) bool { return !s.Loading })
	switch {
	case is.State == fleet.SiteActive:
		return p, errors.New("it is the active site already")
	case len(ready) == 0:
		return p, errors.New("none of its servers answers with its data")
	}
	var data []fleet.SiteData
	for _, s := range ready {
		data = append(data, s.SiteData)
	}
	best := ready[Furthest(data)]
	p.Node, p.Offset, p.Keys, p.Holds = best.Node, best.Offset, best.Keys, best.SiteData
	// A promotion that takes over from one that is stuck keeps its epoch: the other site may have counted on from that.
	p.To = fleet.Site{Epoch: is.Epoch, Turn: is.Turn + 1, State: fleet.SiteClaiming}
	if !is.State.Owns() {
		p.To.Epoch = max(is.Epoch, 1) + 1
	}
	for _, s := range others.Answering() {
		if s.Mark.Epoch > p.To.Epoch || s.Mark.Epoch == p.To.Epoch && s.Mark.State.Owns() {
			p.To.Epoch = s.Mark.Epoch + 1
		}
		if behind := max(0, s.Offset-best.Offset); (s.ReplID == best.ReplID || s.Continues(best.SiteData)) && (p.Behind == nil || behind > *p.Behind) {
			p.Behind = &behind
		}
	}
	heard := "it has had no link since its start"
	if seconds := best.Silent.Seconds(); seconds >= 0 {
		p.HeardS, heard = &seconds, fmt.Sprintf("its link was last heard %s ago", best.Silent.Round(time.Second))
		if !best.Link { // the engine counts from when it gave the link up
			heard = fmt.Sprintf("its link has been down for %s; before that it can have been silent for repl-timeout, a minute as a rule", best.Silent.Round(time.Second))
		}
	}
	master, serves := others.Any(func(s Server) bool { return s.Master })
	p.Planned = serves && master.Mark != Mark{} && master.ReplID == best.ReplID && ready.has(Case{Own: own, Others: others}.Fed)
	p.Says = fmt.Sprintf("%s is the furthest, at offset %d with %d keys, and %s. ", p.Node, p.Offset, p.Keys, heard)
	switch {
	case p.Planned:
		p.Says = fmt.Sprintf("Nothing is lost. The other site's master is %d bytes ahead of %s; it is stopped first, and its last writes are waited for.", *p.Behind, p.Node)
	case len(others.Answering()) == 0:
		p.Says += "The other site does not answer: what it took after that is lost, and so is what it takes until it hears of this promotion."
	case p.Behind == nil:
		p.Says += "The other site answers with another history: all that only it holds is lost."
	default:
		p.Says += fmt.Sprintf("The other site's servers that answer have %d bytes more, which are lost, as is what its master has taken beyond them.", *p.Behind)
	}
	return p, nil
}

// LastWritesIn is how long a promotion that may lose writes waits for them all the same, where the other site answers.
const LastWritesIn = 5 * time.Second

// Lossy is the promotion of somebody who accepts a loss.
func (p Promotion) Lossy() Promotion {
	if p.Planned {
		p.Planned, p.Says = false, fmt.Sprintf("The other site's master is %d bytes ahead of %s. It is told to stop, and waited for %s: what has not crossed by then is lost.",
			*p.Behind, p.Node, LastWritesIn)
	}
	return p
}

// Demotion is what having a site follow the other would do now.
type Demotion struct {
	// Discards: a server holds, or may hold, what the other site has not.
	Discards bool `json:"discards"`
	// Past is the most bytes of its stream that a server has past the fork; nil where that cannot be told of one.
	Past *int64 `json:"past_fork_bytes"`
	Says string `json:"says"`

	To fleet.Site `json:"-"`
}

// Demote says it of a site that stands so.
func Demote(is fleet.Site, own, others Servers) (d Demotion, err error) {
	master, found := others.Any(func(s Server) bool { return s.Master && s.Active(is.Epoch) && !s.Loading })
	switch {
	case is.State.Owns():
		return d, errors.New("it has the newest epoch that it knows of; promote the other site first, which fences this one")
	case is.State == fleet.SiteStandby:
		return d, errors.New("it is the standby already")
	case !found:
		return d, errors.New("there is no master to follow: " + Case{Memory: Memory{Site: is}, Others: others}.whyNone())
	}
	d.To = fleet.Site{Epoch: max(is.Epoch, master.Mark.Epoch), Turn: is.Turn + 1, State: fleet.SiteDemoting}
	var past int64
	var holds, unknown string
	for _, s := range own {
		switch n := s.Offset - master.SecondOffset + 1; {
		case !s.Answered || s.Loading:
			unknown = fmt.Sprintf("%s does not tell what it holds. ", s.Node)
		case master.Continues(s.SiteData), s.Keys == 0 && s.ReplID != master.ReplID2:
		case s.ReplID != master.ReplID2:
			unknown = fmt.Sprintf("%s has %d keys of a history that cannot be compared, as after a restart; the other site has %d. ", s.Node, s.Keys, master.Keys)
		case n > past:
			past, holds = n, fmt.Sprintf("%s has %d bytes past the fork at offset %d, which the other site never got. ", s.Node, n, master.SecondOffset-1)
		}
	}
	if d.Discards = holds+unknown != ""; unknown == "" {
		d.Past = &past
	}
	d.Says = "Nothing is lost: the other site has all that this one holds. It follows by a partial sync where that one's backlog reaches."
	if d.Discards {
		d.Says = holds + unknown + "A full sync replaces that. Each such server first keeps its data as kept-N.rdb in its folder."
	}
	return d, nil
}
