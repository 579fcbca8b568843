package site

import "github.com/redfleet/redfleet/internal/fleet"

// Unlisted returns the servers that a new sentinel must not be told of, because they may still
// receive the other site's stream (see catchUp). It discovers them from the master once they are
// attached. The result is valid only if known is set.
func (c Case) Unlisted() (servers []fleet.Addr, known bool) {
	if c.Memory.Turn == 0 { // this site was never promoted
		return nil, true
	}
	current := func(s Server) bool { return s.Mark.State.Owns() && s.Mark.Epoch >= c.Memory.Epoch }
	masters := c.Own.Filter(func(s Server) bool { return s.Master && current(s) })
	for _, s := range c.Own {
		complete := s.Parked() && current(s) && len(masters) > 0 && !masters.has(s.lags)
		if !s.Answered || s.Hidden && !complete {
			servers = append(servers, s.Addr)
		}
	}
	return servers, c.Own.Asked()
}

// lags reports whether a partial sync from master would include data from before its promotion.
func (s Server) lags(master Server) bool {
	return master.Continues(s.SiteData) && s.Offset < master.SecondOffset-1
}
