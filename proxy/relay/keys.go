package relay

import (
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// slotOf returns the slot of a command's first key. The server rejects cross-slot keys and
// redirects a wrong guess.
func (r *Relay) slotOf(c call) int {
	if !r.Cluster {
		return anySlot
	}
	if at := r.firstKey(c); at > 0 && at < len(c.args) {
		return fleet.SlotOf(string(c.args[at]))
	}
	return anySlot
}

func (r *Relay) firstKey(c call) int {
	counted := func(at int) int {
		if at >= len(c.args) {
			return 0
		}
		n, _ := strconv.Atoi(string(c.args[at]))
		return (at + 1) * min(max(n, 0), 1)
	}
	switch c.name {
	case "publish": // routed to the subscribers, even before the command table is known
		return 0
	case "eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro", "blmpop", "bzmpop":
		return counted(2)
	case "zunion", "zinter", "zdiff", "sintercard", "zintercard", "lmpop", "zmpop", "msetex":
		return counted(1)
	case "xread", "xreadgroup":
		return streamOption(c.args, "streams") + 1
	}
	known, ok := r.known(c)
	if !ok {
		return 1
	}
	return known.FirstKey
}
