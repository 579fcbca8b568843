package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Mover is a client of a master whose slots move. Its calls may take as long as their contexts allow.
type Mover struct{ *Server }

// Mover prepares one; the first call connects.
func (n Network) Mover(addr fleet.Addr, password string) Mover {
	n.As = "" // it reads and writes the applications' keys, which none of redfleet's own users may
	return Mover{&Server{n.dial(addr, password, time.Hour)}}
}

// all is a pipeline of which each command has to go well.
func (c conn) all(ctx context.Context, what string, commands [][]any) ([]*goredis.Cmd, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	replies, err := c.pipeline(ctx, commands...)
	for _, r := range replies {
		if r.Err() != nil {
			return nil, c.fail(what, r.Err())
		}
	}
	return replies, err
}

// atOnce is a transaction of which each command has to go well.
func (c conn) atOnce(ctx context.Context, what string, commands [][]any) ([]any, error) {
	replies, err := c.all(ctx, what, slices.Concat([][]any{command("MULTI")}, commands, [][]any{command("EXEC")}))
	if err != nil {
		return nil, err
	}
	each, _ := replies[len(replies)-1].Slice()
	for _, reply := range each {
		if err, failed := reply.(error); failed {
			return nil, c.fail(what, err)
		}
	}
	if len(each) != len(commands) {
		return nil, fmt.Errorf("%s on %s: %d replies to %d commands", what, c.addr, len(each), len(commands))
	}
	return each, nil
}

// forSlots makes one CLUSTER command for each slot.
func forSlots(verb string, slots fleet.Slots, more ...any) (commands [][]any) {
	for slot := range slots.All() {
		commands = append(commands, append(command("CLUSTER", verb, slot), more...))
	}
	return commands
}

func (m Mover) setSlots(ctx context.Context, slots fleet.Slots, how ...any) error {
	_, err := m.all(ctx, "CLUSTER SETSLOT", forSlots("SETSLOT", slots, how...))
	return err
}

// ImportSlots has it serve those clients that the owner sends on.
func (m Mover) ImportSlots(ctx context.Context, slots fleet.Slots, from string) error {
	return m.setSlots(ctx, slots, "IMPORTING", from)
}

// ExportSlots has the owner send clients on, for each key that it lacks.
func (m Mover) ExportSlots(ctx context.Context, slots fleet.Slots, to string) error {
	return m.setSlots(ctx, slots, "MIGRATING", to)
}

// AssignSlots tells it who owns the slots. An owner that still has keys refuses it.
func (m Mover) AssignSlots(ctx context.Context, slots fleet.Slots, owner string) error {
	return m.setSlots(ctx, slots, "NODE", owner)
}

// TakeSlots is AssignSlots for a Redis that imports the slots itself. Redis tells all instances of each slot whose import
// ends so, which keeps all of them busy. Here it tells of the first and the last, and with that of all. Valkey waits for
// its replicas in each SETSLOT, which it cannot do in a transaction.
func (m Mover) TakeSlots(ctx context.Context, slots fleet.Slots, own string) error {
	var commands [][]any
	for slot := range slots.All() {
		if slot != slots[0].First && slot != slots[len(slots)-1].Last {
			commands = append(commands, command("CLUSTER", "SETSLOT", slot, "STABLE"))
		}
		commands = append(commands, command("CLUSTER", "SETSLOT", slot, "NODE", own))
	}
	_, err := m.atOnce(ctx, "CLUSTER SETSLOT", commands)
	if err != nil && strings.Contains(err.Error(), "OOM") { // Redis 7.0 begins no transaction without memory
		return m.AssignSlots(ctx, slots, own)
	}
	return err
}

// CloseSlots ends importing and migrating, and changes no owner.
func (m Mover) CloseSlots(ctx context.Context, slots fleet.Slots) error {
	return m.setSlots(ctx, slots, "STABLE")
}

// RaiseEpoch gives it the highest configuration epoch that it knows of, unless it has that.
func (m Mover) RaiseEpoch(ctx context.Context) error {
	_, err := m.do(ctx, "CLUSTER", "BUMPEPOCH")
	return err
}

// KeyCounts says how many keys it has in each slot.
func (m Mover) KeyCounts(ctx context.Context, slots fleet.Slots) (map[int]int64, error) {
	replies, err := m.all(ctx, "CLUSTER COUNTKEYSINSLOT", forSlots("COUNTKEYSINSLOT", slots))
	if err != nil {
		return nil, err
	}
	counts := make(map[int]int64, len(replies))
	for slot := range slots.All() {
		counts[slot], replies = number(replies[0].Val()), replies[1:]
	}
	return counts, nil
}

// HiddenKeys are those of the slots of which it has keys. Redis 8.4 shows none of a slot that it neither owns nor imports, so
// each is imported from a master for the length of a transaction, and closed afterwards.
func (m Mover) HiddenKeys(ctx context.Context, slots fleet.Slots, master string) (fleet.Slots, error) {
	replies, err := m.atOnce(ctx, "CLUSTER SETSLOT", slices.Concat(
		forSlots("SETSLOT", slots, "IMPORTING", master), forSlots("COUNTKEYSINSLOT", slots), forSlots("SETSLOT", slots, "STABLE")))
	if err != nil {
		return nil, err
	}
	var found []int
	for i, slot := range slices.Collect(slots.All()) {
		if number(replies[slots.Count()+i]) > 0 {
			found = append(found, slot)
		}
	}
	return fleet.SlotsOf(found...), nil
}

// KeysIn gives the keys of each slot that has some, up to a number for each.
func (m Mover) KeysIn(ctx context.Context, slots fleet.Slots, most int64) (keys [][]string, err error) {
	const atOnce = 16 // clients wait meanwhile
	for commands := range slices.Chunk(forSlots("GETKEYSINSLOT", slots, most), atOnce) {
		replies, err := m.all(ctx, "CLUSTER GETKEYSINSLOT", commands)
		if err != nil {
			return nil, err
		}
		for _, r := range replies {
			if names := words(r.Val()); len(names) > 0 {
				keys = append(keys, names)
			}
		}
	}
	return keys, nil
}

// KeySizes returns the memory that each key takes, estimated from so many of its elements, or from all if samples is 0.
// A key that is not served here takes none.
func (m Mover) KeySizes(ctx context.Context, keys []string, samples int) (map[string]int64, error) {
	commands := make([][]any, len(keys))
	for i, key := range keys {
		commands[i] = command("MEMORY", "USAGE", key, "SAMPLES", samples)
	}
	replies, err := m.pipeline(ctx, commands...)
	sizes := make(map[string]int64, len(keys))
	for i, r := range replies {
		sizes[keys[i]] = number(r.Val())
	}
	return sizes, err
}

// IsString reports whether a key holds a string.
func (m Mover) IsString(ctx context.Context, key string) (bool, error) {
	kind, err := m.do(ctx, "TYPE", key)
	return kind == "string", err
}

// Transfer says where keys go.
type Transfer struct {
	To       fleet.Addr
	Password string
	// Silence is how long the target may be silent. The source serves nobody meanwhile.
	Silence time.Duration
	// Replace: they replace keys of the same names.
	Replace bool
}

// SendKeys moves keys of one slot. Those that the target took are gone from here, also after an error.
func (m Mover) SendKeys(ctx context.Context, t Transfer, keys []string) error {
	args := append(make([]any, 0, 10+len(keys)), "MIGRATE", t.To.Host, t.To.Port, "", 0, t.Silence.Milliseconds(), "AUTH", t.Password)
	if t.Replace {
		args = append(args, "REPLACE")
	}
	args = append(args, "KEYS")
	for _, key := range keys {
		args = append(args, key)
	}
	err := m.client.Do(ctx, args...).Err()
	if isReply(err) { // an engine without the command repeats its arguments
		text, _, _ := strings.Cut(err.Error(), ", with args")
		err = unshown{text, err}
	}
	return m.fail("MIGRATE", err)
}

// DropKey deletes a key of a slot that it imports.
func (m Mover) DropKey(ctx context.Context, key string) error {
	_, err := m.all(ctx, "UNLINK", [][]any{command("ASKING"), command("UNLINK", key)})
	return err
}

// CopyFunctions gives it the libraries of another master. It refuses where it has one of them.
func (m Mover) CopyFunctions(ctx context.Context, from Mover) error {
	dump, err := from.do(ctx, "FUNCTION", "DUMP")
	if err == nil {
		_, err = m.do(ctx, "FUNCTION", "RESTORE", dump)
	}
	if err != nil {
		return fmt.Errorf("copying the functions: %w", err)
	}
	return nil
}
