package assess

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// cutoverWarnings explains why a closed group refuses writes. That is intended, so it fails no check.
func cutoverWarnings(c fleet.Cutover) []string {
	switch c.Phase {
	case fleet.CutoverClosing:
		return []string{"a cutover to group " + c.To + " is in progress"}
	case fleet.CutoverReopening:
		return []string{"it refuses writes until the proxies have taken its addresses back from group " + c.To}
	case fleet.CutoverClosed:
		proxies := ""
		if c.MoveProxies {
			proxies = ", which now serves its proxy addresses"
		}
		return []string{fmt.Sprintf("it refuses writes since its cutover to group %s%s; when you no longer need it, run: "+
			"redfleet group remove %s", c.To, proxies, c.From)}
	}
	return nil
}
