package site

import (
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Promotion is the predicted outcome of promoting a site.
type Promotion struct {
	// Node would become the master. Offset is its replication offset.
	Node   string `json:"node"`
	Offset int64  `json:"offset"`
	Keys   int64  `json:"keys"`
	// Planned is set if the other site's master is stopped first, so no writes are lost.
	Planned bool `json:"planned"`
	// Behind is the lag in bytes behind the other site's reachable servers, or nil if unknown.
	Behind *int64 `json:"behind_bytes"`
	// HeardS is the number of seconds since the link last received data or went down. It is nil if
	// the server has had no link since it started.
	HeardS *float64 `json:"last_heard_s"`
	Says   string   `json:"says"`

	Holds fleet.SiteData `json:"-"`
	To    fleet.Site     `json:"-"`
}

// Promote predicts the outcome of a promotion from the site's state and the servers' replies.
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
	// Keep the epoch when replacing a stuck promotion, because the other site may have advanced
	// from it.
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
		if !best.Link { // the engine counts from when it dropped the link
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

// LastWritesIn is how long a lossy promotion still waits for the last writes if the other site is
// reachable.
const LastWritesIn = 5 * time.Second

// Lossy returns the promotion that applies if the operator accepts data loss.
func (p Promotion) Lossy() Promotion {
	if p.Planned {
		p.Planned, p.Says = false, fmt.Sprintf("The other site's master is %d bytes ahead of %s. It is told to stop, and waited for %s: what has not crossed by then is lost.",
			*p.Behind, p.Node, LastWritesIn)
	}
	return p
}

// Demotion is the predicted outcome of turning a site into the standby.
type Demotion struct {
	// Discards is set if a server may have data that the other site lacks.
	Discards bool `json:"discards"`
	// Past is the most bytes that any server has past the point of divergence, or nil if unknown
	// for some server.
	Past *int64 `json:"past_fork_bytes"`
	Says string `json:"says"`

	To fleet.Site `json:"-"`
}

// Demote predicts the outcome of a demotion from the site's state and the servers' replies.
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
