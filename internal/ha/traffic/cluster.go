package traffic

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Command is a command that a server has run, or that has put a connection into its current state.
type Command struct {
	// Client names the connection. It is "lua" for a command of the preceding script.
	Client string
	DB     int
	// Name is in upper case, and is not among Args.
	Name       string
	Args, Keys []string
	// AllShards is set if a cluster's proxy answers it for all shards, and KeyEvents if it subscribes to keyspace events.
	AllShards, KeyEvents bool
	// RefusedCall is the command, such as KEYS, because of which such a proxy refuses this script.
	RefusedCall string
}

// Effect is what happens to a Misfit. Proxies send it to other versions.
type Effect string

// The effects of a cluster on a command.
const (
	Refused Effect = "refused"
	// Split means that a proxy runs the command once for each slot.
	Split Effect = "split"
	// OneShard means that the command succeeds, but covers only one shard.
	OneShard Effect = "one-shard"
)

// Misfit is a kind of command that does not work in a cluster as it does on one server.
type Misfit struct {
	What   string
	Effect Effect
	Count  int
	// Client is the sender of the first such command, and Keys are the keys that show the problem, if any do.
	Client string
	Keys   []string
	// DB is the database that the command uses, if that is the reason.
	DB int
}

// Misfits has one entry for each kind.
type Misfits []Misfit

// maxMisfits limits the kinds, because a server can have any number of databases.
const maxMisfits = 100

// Add counts m, and keeps the example of the first of its kind.
func (all *Misfits) Add(m Misfit) {
	if i := slices.IndexFunc(*all, m.sameKind); i >= 0 {
		(*all)[i].Count += m.Count
	} else if len(*all) < maxMisfits {
		*all = append(*all, m)
	}
}

// Complete adds the kinds that only another view of the same connections has found.
func (all *Misfits) Complete(other Misfits) {
	for _, m := range other {
		if !slices.ContainsFunc(*all, m.sameKind) {
			all.Add(m)
		}
	}
}

func (m Misfit) sameKind(other Misfit) bool { return m.What == other.What && m.Effect == other.Effect }

func (all *Misfits) note(c Command, effect Effect, what string, keys ...string) {
	m := Misfit{What: what, Effect: effect, Count: 1, Client: display(Shorten(c.Client))}
	for _, key := range keys {
		m.Keys = append(m.Keys, display(Shorten(key)))
	}
	all.Add(m)
}

// Cluster has the properties that differ between clusters. The zero value is the strictest cluster.
type Cluster struct {
	// LastDB is the highest database number.
	LastDB int
	// SortsByPattern is set if SORT accepts patterns that have the hash tag of its key.
	SortsByPattern bool
}

// Splits reports whether a proxy runs a command once for each slot of its keys. name is in upper case.
func Splits(name string) bool {
	return slices.Contains([]string{"MGET", "MSET", "MSETEX", "DEL", "UNLINK", "EXISTS", "TOUCH"}, name)
}

// Check adds the commands, scripts and transactions of one server that the cluster would not run as they are.
func (cl Cluster) Check(commands []Command, found *Misfits) {
	// transactions has the keys of each client's transaction, including those that it watches.
	transactions, open := map[string][]string{}, map[string]bool{}
	for len(commands) > 0 {
		c, n := commands[0], 1
		for n < len(commands) && commands[n].Client == "lua" {
			n++
		}
		called := commands[1:n]
		if commands = commands[n:]; c.Client == "lua" { // the sample began within a script
			continue
		}
		cl.checkOptions(c, found)
		c.Keys = cl.checkScript(c, called, found)
		switch {
		case c.Name == "MULTI":
			open[c.Client] = true
		case c.Name == "EXEC":
			checkSlots(c, Refused, "transactions with keys", transactions[c.Client], found)
			fallthrough
		case c.Name == "DISCARD", c.Name == "UNWATCH":
			delete(transactions, c.Client)
			delete(open, c.Client)
		case c.Name == "WATCH":
			transactions[c.Client] = append(transactions[c.Client], c.Keys...)
			checkSlots(c, Refused, "WATCH with keys", transactions[c.Client], found)
		case open[c.Client] && c.AllShards:
			found.note(c, Refused, display(c.Name)+" in a transaction")
		case open[c.Client]:
			transactions[c.Client] = append(transactions[c.Client], c.Keys...)
		case c.Name == "SSUBSCRIBE":
			checkSlots(c, Refused, "SSUBSCRIBE with channels", c.Args, found)
		case Splits(c.Name) && !c.isConditional():
			checkSlots(c, Split, c.Name+" with keys", c.Keys, found)
		default:
			checkSlots(c, Refused, display(c.Name)+" with keys", c.Keys, found)
		}
	}
}

func checkSlots(c Command, effect Effect, what string, keys []string, found *Misfits) {
	elsewhere := func(key string) bool { return fleet.SlotOf(key) != fleet.SlotOf(keys[0]) }
	if i := slices.IndexFunc(keys, elsewhere); i > 0 {
		found.note(c, effect, what+" in several slots", keys[0], keys[i])
	}
}

// checkScript checks the commands that c has called, and returns their keys along with those of c.
func (cl Cluster) checkScript(c Command, called []Command, found *Misfits) []string {
	keys, name := slices.Clip(c.Keys), display(c.Name)
	if c.RefusedCall != "" {
		found.note(c, Refused, name+" of a script that calls "+display(c.RefusedCall)+" and declares no key")
		return nil
	}
	var inside Misfits
	for _, inner := range called {
		inner.Client = c.Client
		cl.checkOptions(inner, &inside)
		switch {
		case inner.AllShards:
			inside.note(c, OneShard, name+" of a script that calls "+display(inner.Name))
		case len(c.Keys) == 0 && len(inner.Keys) > 0: // it runs on the master of slot 0
			inside.note(c, Refused, name+" of a script that uses keys but declares none", inner.Keys[0])
		default:
			keys = append(keys, inner.Keys...)
		}
	}
	for _, m := range inside {
		m.Count = 1
		found.Add(m)
	}
	return keys
}

// checkOptions checks everything about a command but the slots of its keys.
func (cl Cluster) checkOptions(c Command, found *Misfits) {
	if db := max(c.DB, c.namedDB()); db > cl.LastDB {
		found.Add(Misfit{What: fmt.Sprint("commands in database ", db), Effect: Refused, Count: 1,
			Client: display(Shorten(c.Client)), DB: db})
	}
	switch {
	case c.Name == "SWAPDB":
		found.note(c, Refused, c.Name)
	case c.KeyEvents:
		found.note(c, Refused, "subscriptions to keyspace events")
	case c.Name == "CLIENT" && hasWord(c.Args[:min(1, len(c.Args))], "TRACKING") && hasWord(c.Args, "REDIRECT"):
		found.note(c, Refused, "CLIENT TRACKING with REDIRECT")
	case c.Name == "SORT", c.Name == "SORT_RO":
		cl.checkSort(c, found)
	}
}

func (cl Cluster) checkSort(c Command, found *Misfits) {
	for i := 1; i+1 < len(c.Args); i++ {
		option, pattern := strings.ToUpper(c.Args[i]), c.Args[i+1]
		if option != "BY" && option != "GET" && option != "STORE" {
			continue
		}
		i++
		fixed, _, reads := strings.Cut(pattern, "*")
		sameSlot := pattern == "#" || strings.Contains(fixed, "}") && fleet.SlotOf(fixed) == fleet.SlotOf(c.Args[0])
		if (option == "GET" || option == "BY" && reads) && !(cl.SortsByPattern && sameSlot) {
			found.note(c, Refused, c.Name+" with "+option, pattern)
			return
		}
	}
}

// namedDB returns the database in a command's arguments, or 0.
func (c Command) namedDB() (db int) {
	for i, arg := range c.Args {
		copiesTo := c.Name == "COPY" && i > 2 && strings.EqualFold(c.Args[i-1], "DB")
		if c.Name == "SELECT" || c.Name == "MOVE" && i == 1 || copiesTo {
			db, _ = strconv.Atoi(arg)
		}
	}
	return db
}

// isConditional reports whether c is an MSETEX that sets all its keys or none.
func (c Command) isConditional() bool {
	if c.Name != "MSETEX" || len(c.Args) == 0 {
		return false
	}
	pairs, _ := strconv.Atoi(c.Args[0])
	options := c.Args[min(1+2*min(max(pairs, 0), len(c.Args)), len(c.Args)):]
	return hasWord(options, "NX") || hasWord(options, "XX")
}

func hasWord(args []string, word string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.EqualFold(arg, word) })
}
