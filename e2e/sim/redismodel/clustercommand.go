package redismodel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// clusterCommand runs the commands that require cluster mode.
func (s *server) clusterCommand(client *session, name string, args []string) value {
	c := s.cluster
	switch {
	case c == nil:
		return fail("ERR This instance has cluster support disabled")
	case name == "ASKING":
		client.asking = true
	case name != "CLUSTER":
		client.readOnly = name == "READONLY"
	default:
		return c.command(strings.ToUpper(args[1]), args[2:])
	}
	return ok()
}

// clusterArity is how many arguments each subcommand needs.
var clusterArity = map[string]int{
	"MEET": 2, "FORGET": 1, "REPLICATE": 1, "SETSLOT": 2, "KEYSLOT": 1, "COUNTKEYSINSLOT": 1, "GETKEYSINSLOT": 2,
	"ADDSLOTS": 1, "DELSLOTS": 1, "ADDSLOTSRANGE": 2, "DELSLOTSRANGE": 2,
}

func (c *cluster) command(sub string, args []string) value {
	if len(args) < clusterArity[sub] {
		return fail(fmt.Sprintf("ERR wrong number of arguments for 'cluster|%s' command", strings.ToLower(sub)))
	}
	switch sub {
	case "NODES":
		return str(c.describe(true))
	case "INFO":
		return str(c.info())
	case "MYID":
		return str(c.myself.id)
	case "KEYSLOT":
		return num(int64(fleet.SlotOf(args[0])))
	case "COUNTKEYSINSLOT":
		return num(int64(len(c.keysIn(atoi(args[0])))))
	case "GETKEYSINSLOT":
		keys := c.keysIn(atoi(args[0]))
		return strs(keys[:min(len(keys), max(0, atoi(args[1])))]...)
	}
	return c.change(sub, args)
}

func (c *cluster) change(sub string, args []string) value {
	c.changed()
	switch sub {
	case "MEET":
		return c.meet(fleet.Addr{Host: args[0], Port: atoi(args[1])})
	case "FORGET":
		return c.forget(args[0])
	case "REPLICATE":
		return c.replicate(args[0])
	case "FAILOVER":
		return c.failover(args)
	case "RESET":
		return c.reset(len(args) > 0 && strings.EqualFold(args[0], "HARD"))
	case "SETSLOT":
		return c.setSlot(args[0], strings.ToUpper(args[1]), strings.Join(args[2:], " "))
	case "ADDSLOTS", "DELSLOTS", "ADDSLOTSRANGE", "DELSLOTSRANGE":
		return c.assign(sub, args)
	case "BUMPEPOCH":
		if c.bumpEpoch() {
			return status(fmt.Sprint("BUMPED ", c.myself.epoch))
		}
		return status(fmt.Sprint("STILL ", c.myself.epoch))
	case "SAVECONFIG":
		return ok()
	}
	return fail("ERR unknown subcommand '" + sub + "'. Try CLUSTER HELP.")
}

func (c *cluster) info() string {
	assigned, failing, failed := 0, 0, 0
	for _, m := range c.members {
		if assigned += m.slots.Count(); m.failed {
			failed += m.slots.Count()
		} else if m.failing {
			failing += m.slots.Count()
		}
	}
	return fmt.Sprintf("cluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_pfail:%d\r\ncluster_slots_fail:%d\r\n"+
		"cluster_known_nodes:%d\r\ncluster_size:%d\r\ncluster_current_epoch:%d\r\ncluster_my_epoch:%d\r\n",
		c.state(), assigned, failing, failed, len(c.members), c.size, c.epoch, c.myself.effectiveMaster().epoch)
}

// index caches the keys by slot, because one pipeline can query thousands of slots.
type index struct {
	at    time.Time
	dirty int64
	count int
	keys  map[int][]string
}

func (c *cluster) keysIn(slot int) []string {
	if x := c.index; !x.at.Equal(time.Now()) || x.dirty != c.s.dirty || x.count != len(c.s.data) {
		c.index = index{time.Now(), c.s.dirty, len(c.s.data), map[int][]string{}}
		for key := range c.s.data {
			in := fleet.SlotOf(key)
			c.index.keys[in] = append(c.index.keys[in], key)
		}
	}
	slices.Sort(c.index.keys[slot])
	return c.index.keys[slot]
}

func (c *cluster) meet(addr fleet.Addr) value {
	if !slices.ContainsFunc(c.members, func(m *member) bool { return m.handshake && m.addr == addr }) {
		m := c.add(c.s.p.hex40(), addr)
		m.handshake, m.meet = true, true
	}
	return ok()
}

func (c *cluster) forget(id string) value {
	switch m := c.find(id); m {
	case nil:
		return fail("ERR Unknown node " + id)
	case c.myself:
		return fail("ERR I tried hard but I can't forget myself...")
	case c.myself.follows:
		return fail("ERR Can't forget my master!")
	default:
		c.banned[id] = time.Now().Add(bannedFor)
		c.remove(m)
		return ok()
	}
}

func (c *cluster) replicate(id string) value {
	m := c.find(id)
	switch {
	case m == nil:
		return fail("ERR Unknown node " + id)
	case m == c.myself:
		return fail("ERR Can't replicate myself")
	case m.replica:
		return fail("ERR I can only replicate a master, not a replica.")
	case c.myself.master() && len(c.myself.slots)+len(c.s.data) > 0:
		return fail("ERR To set a master the node must be empty and without assigned slots.")
	}
	c.follow(m)
	return ok()
}

// reset implements CLUSTER RESET. A replica's keys remain in its files.
func (c *cluster) reset(hard bool) value {
	me := c.myself
	switch {
	case me.replica:
		me.replica, me.follows = false, nil
		c.s.promote()
		clear(c.s.data)
	case len(c.s.data) > 0:
		return fail("ERR CLUSTER RESET can't be called with master nodes containing keys")
	}
	c.endManual()
	for _, m := range c.members {
		if m != me {
			c.remove(m)
		}
	}
	if me.slots = nil; hard {
		c.epoch, c.lastVote, me.epoch, me.id = 0, 0, 0, c.s.p.hex40()
	}
	return ok()
}

const badSlot = "ERR Invalid or out of range slot"

func parseSlot(text string) (slot int, valid bool) {
	slot, err := strconv.Atoi(text)
	return slot, err == nil && slot >= 0 && slot < fleet.SlotCount
}

// assign implements ADDSLOTS, DELSLOTS and their RANGE variants.
func (c *cluster) assign(sub string, args []string) value {
	var ranges, owned fleet.Slots
	each := 1
	if strings.HasSuffix(sub, "RANGE") {
		each = 2
	}
	for words := range slices.Chunk(args, each) {
		first, validFirst := parseSlot(words[0])
		last, validLast := parseSlot(words[len(words)-1])
		if !validFirst || !validLast || first > last {
			return fail(badSlot)
		}
		ranges = append(ranges, fleet.SlotRange{First: first, Last: last})
	}
	for _, m := range c.members {
		owned = owned.With(m.slots)
	}
	slots, to := fleet.Slots(nil).With(ranges), c.myself
	wrong, why := slots.Common(owned), "busy"
	if strings.HasPrefix(sub, "DEL") {
		wrong, why, to = slots.Without(owned), "unassigned", nil
	}
	if len(wrong) > 0 {
		return fail(fmt.Sprintf("ERR Slot %d is already %s", wrong[0].First, why))
	}
	for slot := range slotsOf(c.importing).Common(slots).All() {
		delete(c.importing, slot)
	}
	c.assignSlots(slots, to)
	return ok()
}

func (c *cluster) setSlot(text, how, id string) value {
	slot, valid := parseSlot(text)
	m, mine := c.find(id), c.myself.slots.Has(slot)
	switch {
	case c.myself.replica:
		return fail("ERR Please use SETSLOT only with masters.")
	case !valid:
		return fail(badSlot)
	case how == "STABLE":
		delete(c.migrating, slot)
		delete(c.importing, slot)
	case how == "MIGRATING" && !mine:
		return fail("ERR I'm not the owner of hash slot " + text)
	case how == "IMPORTING" && mine:
		return fail("ERR I'm already the owner of hash slot " + text)
	case m == nil && how == "NODE":
		return fail("ERR Unknown node " + id)
	case m == nil:
		return fail("ERR I don't know about node " + id)
	case m.replica:
		return fail("ERR Target node is not a master")
	default:
		return c.openOrClose(slot, how, m)
	}
	return ok()
}

func (c *cluster) openOrClose(slot int, how string, m *member) value {
	switch how {
	case "MIGRATING":
		c.migrating[slot] = m
	case "IMPORTING":
		c.importing[slot] = m
	case "NODE":
		return c.handOver(slot, m)
	default:
		return fail("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
	}
	return ok()
}

// handOver implements SETSLOT NODE. An importing server bumps its epoch and broadcasts the change.
func (c *cluster) handOver(slot int, to *member) value {
	me := c.myself
	gives, keys := me.slots.Has(slot) && to != me, len(c.keysIn(slot)) > 0
	if gives && keys {
		return fail(fmt.Sprintf("ERR Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot))
	}
	if !keys {
		delete(c.migrating, slot)
	}
	c.assignSlots(fleet.SlotsOf(slot), to)
	if gives && len(me.slots) == 0 && c.s.yes("cluster-allow-replica-migration") {
		c.follow(to)
	}
	if to == me && c.importing[slot] != nil {
		c.bumpEpoch()
		delete(c.importing, slot)
		c.announce()
	}
	return ok()
}

// keysOf returns a command's key arguments.
func keysOf(name string, args []string) []string {
	switch name {
	case "DEL", "UNLINK", "EXISTS", "MGET":
		return args[1:]
	case "GET", "SET", "SETNX", "INCR", "APPEND", "STRLEN", restoreAsking:
		return args[1:2]
	case "MIGRATE":
		return migrationOf(args).keys
	}
	return nil
}

// redirect returns the redirection or cluster error for a command, or "" if it can run here.
func (c *cluster) redirect(client *session, name string, args []string) string {
	if c == nil || len(keysOf(name, args)) == 0 {
		return ""
	}
	keys := keysOf(name, args)
	slot := fleet.SlotOf(keys[0])
	owner, write := c.owner(slot), isData(name)
	switch {
	case owner == nil:
		return "CLUSTERDOWN Hash slot not served"
	case slices.ContainsFunc(keys, func(key string) bool { return fleet.SlotOf(key) != slot }):
		return "CROSSSLOT Keys in request don't hash to the same slot"
	case !c.ok && !c.s.yes("cluster-allow-reads-when-down"):
		return "CLUSTERDOWN The cluster is down"
	case !c.ok && write:
		return "CLUSTERDOWN The cluster is down and only accepts read commands"
	}
	if refusal, open := c.inOpenSlot(slot, keys, name, client.asking || name == restoreAsking); open {
		return refusal
	}
	if owner == c.myself || client.readOnly && !write && owner == c.myself.follows {
		return ""
	}
	return fmt.Sprintf("MOVED %d %s", slot, owner.addr)
}

// inOpenSlot routes a command during a slot migration. Existing keys are served where they are, and
// new keys by the target.
func (c *cluster) inOpenSlot(slot int, keys []string, name string, asking bool) (refusal string, decided bool) {
	leaves, comes := c.myself.slots.Has(slot) && c.migrating[slot] != nil, c.importing[slot] != nil
	if !leaves && (!comes || !asking && name != "MIGRATE") {
		return "", false
	}
	missing := len(slices.DeleteFunc(slices.Clone(keys), func(key string) bool { _, found := c.s.data[key]; return found }))
	switch {
	case name == "MIGRATE", missing == 0, !leaves && len(keys) == 1:
		return "", true
	case leaves && missing == len(keys):
		return fmt.Sprintf("ASK %d %s", slot, c.migrating[slot].addr), true
	}
	return "TRYAGAIN Multiple keys request during rehashing of slot", true
}
