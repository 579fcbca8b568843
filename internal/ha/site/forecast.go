package site

import (
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Promotion is the predicted outcome of promoting a site.
type Promotion struct {
	// Node is the future master, empty for a cluster. Offset is its replication offset.
	Node   string `json:"node"`
	Offset int64  `json:"offset"`
	Keys   int64  `json:"keys"`
	// Planned is set if the other site's master is stopped first, so no writes are lost.
	Planned bool `json:"planned"`
	// Behind is the lag in bytes behind the other site's reachable servers, or nil if unknown.
	Behind *int64 `json:"behind_bytes"`
	// HeardS is the number of seconds since the link last received data or went down. It is nil if
	// the server has had no link since it started.
	HeardS  *float64 `json:"last_heard_s"`
	Message string   `json:"says"`
	// Shards is set for a cluster.
	Shards []ShardPromotion `json:"shards,omitempty"`

	Holds fleet.SiteData `json:"-"`
	To    fleet.Site     `json:"-"`
}

// Promote predicts the outcome of a promotion from the site's state and the servers' replies.
func Promote(is fleet.Site, own, others Servers) (p Promotion, err error) {
	ready := own.Filter(func(s Server) bool { return !s.Loading })
	switch {
	case is.State == fleet.SiteActive:
		return p, errors.New("it is already the active site")
	case len(ready) == 0:
		return p, errors.New("all its servers are unreachable or still loading data")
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
	linkText := "it has had no replication link since it started"
	if seconds := best.Silent.Seconds(); seconds >= 0 {
		p.HeardS = &seconds
		linkText = fmt.Sprintf("it last received data %s ago", best.Silent.Round(time.Second))
		if !best.Link { // the engine counts from when it dropped the link
			linkText = fmt.Sprintf("its link has been down for %s, and may have been stalled before that for up to repl-timeout (usually a minute)", best.Silent.Round(time.Second))
		}
	}
	master, serves := others.Any(func(s Server) bool { return s.Master })
	p.Planned = serves && master.Mark != Mark{} && master.ReplID == best.ReplID && ready.has(Case{Own: own, Others: others}.Fed)
	p.Message = fmt.Sprintf("%s is the most up to date, at offset %d with %s, and %s. ",
		p.Node, p.Offset, text.Count(int(p.Keys), "key"), linkText)
	switch {
	case p.Planned:
		p.Message = fmt.Sprintf("Nothing is lost. The other site's master is %d bytes ahead of %s; the promotion stops it first and waits "+
			"for its last writes.", *p.Behind, p.Node)
	case len(others.Answering()) == 0:
		p.Message += "The other site is not responding: all later writes there are lost, including those it accepts until it learns of this promotion."
	case p.Behind == nil:
		p.Message += "The other site has a different replication history: all data that exists only there is lost."
	default:
		p.Message += fmt.Sprintf("The reachable servers at the other site are %d bytes ahead. Those writes are lost, as are any later "+
			"writes on its master.", *p.Behind)
	}
	return p, nil
}

// LastWritesTimeout is how long a lossy promotion still waits for the last writes if the other site is
// reachable.
const LastWritesTimeout = 5 * time.Second

// Lossy returns the promotion that applies if the operator accepts data loss.
func (p Promotion) Lossy() Promotion {
	if p.Planned && len(p.Shards) > 0 {
		p.Planned = false
		p.Message = fmt.Sprintf("The promotion stops the other site's masters and waits up to %s: writes not "+
			"replicated by then are lost. %s %s", LastWritesTimeout, unevenText, restartsText)
	} else if p.Planned {
		p.Planned = false
		p.Message = fmt.Sprintf("The other site's master is %d bytes ahead of %s. The promotion requests that it stop "+
			"and waits up to %s: writes not replicated by then are lost.",
			*p.Behind, p.Node, LastWritesTimeout)
	}
	return p
}

// Demotion is the predicted outcome of turning a site into the standby.
type Demotion struct {
	// Discards is true if `--discard` is required, because a server may have data that the other site lacks.
	Discards bool `json:"discards"`
	// Past is the most bytes that any server has past the point of divergence, or nil if unknown
	// for some server.
	Past    *int64 `json:"past_fork_bytes"`
	Message string `json:"says"`

	To fleet.Site `json:"-"`
}

// Demote predicts the outcome of a demotion from the site's state and the servers' replies.
func Demote(is fleet.Site, own, others Servers) (d Demotion, err error) {
	master, found := others.Any(func(s Server) bool { return s.Master && s.Active(is.Epoch) && !s.Loading })
	switch {
	case is.State.Owns():
		return d, errors.New("this site has the newest known epoch; promote the other site first, which fences this one")
	case is.State == fleet.SiteStandby:
		return d, errors.New("it is already the standby")
	case !found:
		return d, errors.New("there is no master to replicate from: " + Case{Memory: Memory{Site: is}, Others: others}.whyNone())
	}
	d.To = fleet.Site{Epoch: max(is.Epoch, master.Mark.Epoch), Turn: is.Turn + 1, State: fleet.SiteDemoting}
	var past int64
	var holds, unknown string
	for _, s := range own {
		switch n := s.Offset - master.SecondOffset + 1; {
		case !s.Answered || s.Loading:
			unknown = fmt.Sprintf("%s is not reporting its data. ", s.Node)
		case master.Continues(s.SiteData), s.Keys == 0 && s.ReplID != master.ReplID2:
		case s.ReplID != master.ReplID2:
			unknown = fmt.Sprintf("%s has %s whose replication history cannot be compared, as happens after a restart; the other site has %d. ",
				s.Node, text.Count(int(s.Keys), "key"), master.Keys)
		case n > past:
			past, holds = n, fmt.Sprintf("%s has %d bytes written after the sites diverged at offset %d, which the other site never received. ", s.Node, n, master.SecondOffset-1)
		}
	}
	d.Discards = holds+unknown != ""
	if unknown == "" {
		d.Past = &past
	}
	d.Message = "Nothing is lost: the other site has all of this site's data. Replication resumes with a partial sync if the other site's backlog allows."
	if d.Discards {
		d.Message = holds + unknown + "A full sync replaces that data. Each affected server first saves its data as kept-N.rdb in its directory."
	}
	return d, nil
}
