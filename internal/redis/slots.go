package redis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Mover is a client for slot migration. Its calls rely on the context for timeouts.
type Mover struct{ *Server }

// Mover prepares a client; the first call connects.
func (n Network) Mover(addr fleet.Addr, password string) Mover {
	n.As = "" // only default and Admin may access application keys
	return Mover{&Server{conn: n.dial(addr, password, time.Hour)}}
}

// pipelineAll runs a pipeline and fails if any command fails.
func (c conn) pipelineAll(ctx context.Context, what string, commands [][]any) ([]*goredis.Cmd, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	replies, err := c.pipeline(ctx, commands...)
	for _, r := range replies {
		if r.Err() != nil {
			return nil, c.wrapError(what, r.Err())
		}
	}
	return replies, err
}

// transaction runs a transaction and fails if any command fails.
func (c conn) transaction(ctx context.Context, what string, commands [][]any) ([]any, error) {
	replies, err := c.pipelineAll(ctx, what, slices.Concat([][]any{command("MULTI")}, commands, [][]any{command("EXEC")}))
	if err != nil {
		return nil, err
	}
	each, _ := replies[len(replies)-1].Slice()
	for _, reply := range each {
		if err, failed := reply.(error); failed {
			return nil, c.wrapError(what, err)
		}
	}
	if len(each) != len(commands) {
		return nil, fmt.Errorf("%s on %s: %d replies to %d commands", what, c.addr, len(each), len(commands))
	}
	return each, nil
}

// forSlots builds one CLUSTER command per slot.
func forSlots(verb string, slots fleet.Slots, more ...any) (commands [][]any) {
	for slot := range slots.All() {
		commands = append(commands, append(command("CLUSTER", verb, slot), more...))
	}
	return commands
}

func (m Mover) setSlots(ctx context.Context, slots fleet.Slots, how ...any) error {
	_, err := m.pipelineAll(ctx, "CLUSTER SETSLOT", forSlots("SETSLOT", slots, how...))
	return err
}

// ImportSlots marks slots IMPORTING, to accept redirected clients.
func (m Mover) ImportSlots(ctx context.Context, slots fleet.Slots, from string) error {
	return m.setSlots(ctx, slots, "IMPORTING", from)
}

// ExportSlots marks slots MIGRATING, to redirect clients for missing keys.
func (m Mover) ExportSlots(ctx context.Context, slots fleet.Slots, to string) error {
	return m.setSlots(ctx, slots, "MIGRATING", to)
}

// AssignSlots sets the slots' owner. It fails on an old owner that still has keys.
func (m Mover) AssignSlots(ctx context.Context, slots fleet.Slots, owner string) error {
	return m.setSlots(ctx, slots, "NODE", owner)
}

// TakeSlots is AssignSlots for an importing Redis server. Redis broadcasts each completed import,
// which loads the whole cluster. TakeSlots triggers that only for the last slot, which announces them
// all. It does not suit Valkey, whose SETSLOT waits for replicas and cannot run in a transaction.
func (m Mover) TakeSlots(ctx context.Context, slots fleet.Slots, own string) error {
	var commands [][]any
	for slot := range slots.All() {
		if slot != slots[len(slots)-1].Last {
			commands = append(commands, command("CLUSTER", "SETSLOT", slot, "STABLE"))
		}
		commands = append(commands, command("CLUSTER", "SETSLOT", slot, "NODE", own))
	}
	_, err := m.transaction(ctx, "CLUSTER SETSLOT", commands)
	if err != nil && strings.Contains(err.Error(), "OOM") { // Redis 7.0 rejects transactions when out of memory
		return m.AssignSlots(ctx, slots, own)
	}
	return err
}

// CloseSlots marks slots STABLE without changing their owner.
func (m Mover) CloseSlots(ctx context.Context, slots fleet.Slots) error {
	return m.setSlots(ctx, slots, "STABLE")
}

// RaiseEpoch sends CLUSTER BUMPEPOCH, so the server has the highest known config epoch.
func (m Mover) RaiseEpoch(ctx context.Context) error {
	_, err := m.do(ctx, "CLUSTER", "BUMPEPOCH")
	return err
}

// KeyCounts returns the number of keys in each slot.
func (m Mover) KeyCounts(ctx context.Context, slots fleet.Slots) (map[int]int64, error) {
	replies, err := m.pipelineAll(ctx, "CLUSTER COUNTKEYSINSLOT", forSlots("COUNTKEYSINSLOT", slots))
	if err != nil {
		return nil, err
	}
	counts := make(map[int]int64, len(replies))
	for slot := range slots.All() {
		counts[slot], replies = number(replies[0].Val()), replies[1:]
	}
	return counts, nil
}

// HiddenKeys returns those of slots in which the server has keys. Redis 8.4 hides the keys of slots
// it neither owns nor imports, so they are marked IMPORTING for one transaction.
func (m Mover) HiddenKeys(ctx context.Context, slots fleet.Slots, master string) (fleet.Slots, error) {
	replies, err := m.transaction(ctx, "CLUSTER SETSLOT", slices.Concat(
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

// KeysIn returns up to limit keys for each non-empty slot.
func (m Mover) KeysIn(ctx context.Context, slots fleet.Slots, limit int64) (keys [][]string, err error) {
	const atOnce = 16 // clients wait meanwhile
	for commands := range slices.Chunk(forSlots("GETKEYSINSLOT", slots, limit), atOnce) {
		replies, err := m.pipelineAll(ctx, "CLUSTER GETKEYSINSLOT", commands)
		if err != nil {
			return nil, err
		}
		for _, r := range replies {
			if names := ruleWords(r.Val()); len(names) > 0 {
				keys = append(keys, names)
			}
		}
	}
	return keys, nil
}

// KeySizes returns each key's MEMORY USAGE with the given SAMPLES; 0 samples all elements. A key
// served elsewhere has size 0.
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

// Transfer holds the options of MIGRATE.
type Transfer struct {
	To fleet.Addr
	// User is empty for default.
	User, Password string
	// Silence is the idle timeout. The source is blocked while it waits.
	Silence time.Duration
	// Replace overwrites existing keys.
	Replace bool
}

// SendKeys migrates keys of one slot. Keys that the target accepted are deleted locally, even on
// error.
func (m Mover) SendKeys(ctx context.Context, t Transfer, keys []string) error {
	args := append(make([]any, 0, 11+len(keys)), "MIGRATE", t.To.Host, t.To.Port, "", 0, t.Silence.Milliseconds(),
		"AUTH2", cmp.Or(t.User, "default"), t.Password)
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
		err = redactedError{text, err}
	}
	return m.wrapError("MIGRATE", err)
}

// DropKey deletes a key in an importing slot.
func (m Mover) DropKey(ctx context.Context, key string) error {
	_, err := m.pipelineAll(ctx, "UNLINK", [][]any{command("ASKING"), command("UNLINK", key)})
	return err
}

// CopyFunctions copies function libraries from another master. It fails if any already exists.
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
