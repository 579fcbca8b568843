package traffic

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Command is a command that a server has run.
type Command struct {
	// Client is the address of the connection, or "lua" for a command of the preceding script.
	Client string
	DB     int
	// Name is in upper case.
	Name string
	Keys []string
}

// Misfit is a kind of command that does not work in a cluster as it does on one server.
type Misfit struct {
	What string
	// Split is set if a proxy runs the command once for each slot. Otherwise it is refused.
	Split bool
	Count int
	// Keys are two of its keys that are in different slots, if that is the reason.
	Keys []string
}

// Misfits returns the commands, scripts and transactions of each server that a cluster with a number of databases would
// not run as they are.
func Misfits(servers [][]Command, databases int) (found []Misfit) {
	add := func(m Misfit) {
		i := slices.IndexFunc(found, func(f Misfit) bool { return f.What == m.What })
		if i < 0 {
			i, found = len(found), append(found, m)
		}
		found[i].Count++
	}
	addIfCrossing := func(what string, split bool, keys []string) {
		if i := slices.IndexFunc(keys, func(key string) bool { return fleet.SlotOf(key) != fleet.SlotOf(keys[0]) }); i > 0 {
			add(Misfit{What: what + " with keys in several slots", Split: split,
				Keys: []string{display(Shorten(keys[0])), display(Shorten(keys[i]))}})
		}
	}
	for _, commands := range servers {
		// transactions has the keys of each client's transaction, including those that it watches.
		transactions, open := map[string][]string{}, map[string]bool{}
		for _, c := range joinScripts(commands) {
			switch {
			case c.DB >= databases:
				add(Misfit{What: fmt.Sprint("commands in database ", c.DB)})
			case c.Name == "SWAPDB", c.Name == "MOVE" && databases == 1:
				add(Misfit{What: c.Name})
			}
			switch {
			case c.Name == "MULTI":
				open[c.Client] = true
			case c.Name == "EXEC":
				addIfCrossing("transactions", false, transactions[c.Client])
				fallthrough
			case c.Name == "DISCARD", c.Name == "UNWATCH":
				delete(transactions, c.Client)
				delete(open, c.Client)
			case c.Name == "WATCH", open[c.Client]:
				transactions[c.Client] = append(transactions[c.Client], c.Keys...)
			default:
				split := slices.Contains([]string{"MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH"}, c.Name)
				addIfCrossing(display(c.Name), split, c.Keys)
			}
		}
	}
	return found
}

// joinScripts adds the keys that each script has used to those that it declares, and omits its commands.
func joinScripts(commands []Command) (joined []Command) {
	for _, c := range commands {
		if c.Client != "lua" {
			joined = append(joined, c)
		} else if len(joined) > 0 {
			script := &joined[len(joined)-1]
			script.Keys, script.DB = append(script.Keys, c.Keys...), max(script.DB, c.DB)
		}
	}
	return joined
}
