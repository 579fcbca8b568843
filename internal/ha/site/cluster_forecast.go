package site

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ShardPromotion is the predicted outcome for one shard of a cluster.
type ShardPromotion struct {
	Shard int `json:"shard"`
	// Node, Offset and Keys describe the shard's future master.
	Node   string `json:"node"`
	Offset int64  `json:"offset"`
	Keys   int64  `json:"keys"`

	Holds fleet.SiteData `json:"-"`
}

const (
	restartsText = "This site's servers restart in cluster mode, which takes as long as saving and loading their data."
	unevenText   = "The shards stop at different moments: a write can survive while an earlier one to another shard is lost."
)

// PromoteCluster is Promote for a cluster. Each case has one shard's servers, and all of the other site's.
func PromoteCluster(is fleet.Site, shards []Case) (Promotion, error) {
	p := Promotion{Planned: true, Behind: new(int64)}
	var slots, lines []string
	for _, c := range shards {
		c.Memory.Site = is
		c = c.Narrowed()
		one, err := Promote(is, c.Own, c.Others)
		best, _ := c.Own.Any(func(s Server) bool { return s.Node == one.Node })
		switch {
		case is.State == fleet.SiteActive:
			return Promotion{}, err
		case err != nil:
			return Promotion{}, fmt.Errorf("shard %d: %w", c.Shard.Number, err)
		case best.Shard.Slots == "":
			return Promotion{}, fmt.Errorf("shard %d has never replicated: %s", c.Shard.Number, c.whyNone())
		case p.Behind == nil || one.Behind == nil:
			p.Behind = nil
		default:
			*p.Behind += *one.Behind
		}
		p.To, p.Keys, p.Planned = p.To.Newest(one.To), p.Keys+one.Keys, p.Planned && one.Planned
		p.Shards = append(p.Shards, ShardPromotion{c.Shard.Number, one.Node, one.Offset, one.Keys, one.Holds})
		slots = append(slots, best.Shard.Slots)
		lines = append(lines, fmt.Sprintf("Shard %d: %s", c.Shard.Number, one.Lossy().Message))
		if c.mismatch != "" {
			lines = append(lines, "It is not replicating: "+c.mismatch+".")
		}
	}
	p.Message = strings.Join(append(lines, unevenText, restartsText), "\n")
	if p.Planned {
		p.Message = fmt.Sprintf("Nothing is lost. The other site's %d masters are %d bytes ahead; the promotion stops them first "+
			"and waits for their last writes. %s", len(shards), *p.Behind, restartsText)
	}
	return p, CheckSlots(slots)
}

// DemoteCluster is Demote for a cluster, with the cases of PromoteCluster.
func DemoteCluster(is fleet.Site, shards []Case) (Demotion, error) {
	d := Demotion{Past: new(int64)}
	var lines []string
	for _, c := range shards {
		c.Memory.State = fleet.SiteDemoting
		c = c.Narrowed()
		one, err := Demote(is, c.Own, c.Others)
		switch {
		case is.State.Owns(), is.State == fleet.SiteStandby:
			return Demotion{}, err
		case err != nil && c.mismatch != "":
			return Demotion{}, fmt.Errorf("shard %d: %s", c.Shard.Number, c.mismatch)
		case err != nil:
			return Demotion{}, fmt.Errorf("shard %d: %w", c.Shard.Number, err)
		case d.Past == nil || one.Past == nil:
			d.Past = nil
		default:
			*d.Past += *one.Past
		}
		d.To = d.To.Newest(one.To)
		d.Message = one.Message
		if one.Discards {
			lines = append(lines, fmt.Sprintf("Shard %d: %s", c.Shard.Number, one.Message))
		}
	}
	d.Discards = len(lines) > 0
	if d.Discards {
		d.Message = strings.Join(lines, "\n")
	}
	return d, nil
}
