package keycopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// encoding is the name that TYPE returns for a key, with the type byte of its payload.
type encoding struct {
	name string
	code byte
}

// moduleType is the type byte of every module's values, including the vector sets that are built into Redis 8.
const moduleType = 7

// isCommonType reports whether every engine has a type.
func isCommonType(name string) bool {
	return slices.Contains([]string{"string", "list", "set", "zset", "hash", "stream", noKey}, name)
}

// rejection describes the keys of one encoding that a server of the target cannot read.
type rejection struct {
	encoding
	from, to *shard
	keys     int
	examples []string
}

func (r *rejection) add(key Key) {
	if r.keys++; len(r.examples) < 3 {
		r.examples = append(r.examples, key.String())
	}
}

// typeCheck tries the first key of each encoding on the target, and counts the keys of those that it rejects.
type typeCheck struct {
	to *Side

	mu sync.Mutex
	// tried holds nil for an encoding that the target accepts.
	tried   map[encoding]*rejection
	streams []Key
}

// checkTypes scans the source for keys that the target cannot read. It fetches the values of uncommon types, and all
// values of a source whose payloads are converted. It measures each batch on the way, and returns the streams.
func checkTypes(ctx context.Context, from, to *Side, sizes *sizeCheck, progress func(keys int64)) (streams []Key, _ error) {
	var keys atomic.Int64
	c := typeCheck{to: to, tried: map[encoding]*rejection{}}
	err := runBatches(ctx, from.walkAll, func(ctx context.Context, b batch) error {
		if err := sizes.measure(ctx, b); err != nil {
			return err
		}
		progress(keys.Add(int64(len(b.names))))
		return c.checkBatch(ctx, b)
	})
	if err != nil {
		return nil, err
	}
	rejected := slices.DeleteFunc(slices.Collect(maps.Values(c.tried)), func(r *rejection) bool { return r == nil })
	if len(rejected) == 0 {
		return c.streams, nil
	}
	return nil, unreadableError(rejected)
}

func (c *typeCheck) checkBatch(ctx context.Context, b batch) error {
	replies, err := b.types(ctx)
	if err != nil {
		return err
	}
	converted := slices.ContainsFunc(c.to.shards, func(sh *shard) bool { return sh.converts[b.from] })
	doubtful, types := batch{from: b.from, db: b.db}, map[string]string{}
	for i, name := range b.names {
		kind := replies[i].text
		if converted || !isCommonType(kind) {
			doubtful.names, types[name] = append(doubtful.names, name), kind
		}
		if kind == "stream" {
			c.mu.Lock()
			c.streams = append(c.streams, Key{b.db, strings.Clone(name)})
			c.mu.Unlock()
		}
	}
	return doubtful.readParts(ctx, func(l loaded) error { return c.checkValues(ctx, l, types) })
}

func (c *typeCheck) checkValues(ctx context.Context, b loaded, types map[string]string) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, v := range b.values {
		key := Key{b.db, b.names[i]}
		if v = v.dumped(); v.missing() || types[key.Name] == noKey {
			continue
		}
		e := encoding{types[key.Name], v.payload[0]}
		if _, done := c.tried[e]; !done {
			if c.tried[e], err = c.try(ctx, rejection{encoding: e, from: b.from}, v.payload); err != nil {
				return err
			}
		}
		if r := c.tried[e]; r != nil {
			r.add(key)
		}
	}
	return nil
}

// try returns r if a master of the target rejects the payload.
func (c *typeCheck) try(ctx context.Context, r rejection, payload string) (*rejection, error) {
	for _, r.to = range c.to.shards {
		switch err := r.to.tryRestore(ctx, r.to.convert(r.from, payload)); {
		case refusedAsUnreadable(err):
			return &r, nil
		case isOOM(err):
			return nil, fmt.Errorf("cannot check that %s reads the source's keys of type %s, "+
				"which may need a module or a newer engine, because it has reached its maxmemory: "+
				"delete some keys there first", r.to.server, r.name)
		case err != nil:
			return nil, err
		}
	}
	return nil, nil
}

// rejectedKey explains why the server rejected a key in the middle of a copy.
func (sh *shard) rejectedKey(ctx context.Context, from *shard, key Key, payload string) error {
	types, err := batch{from, key.DB, []string{key.Name}}.types(ctx)
	if err != nil {
		return err
	}
	r := &rejection{encoding: encoding{types[0].text, payload[0]}, from: from, to: sh}
	r.add(key)
	return unreadableError([]*rejection{r})
}

// unreadableError returns an error that lists the rejected keys by type, with advice.
func unreadableError(rejected []*rejection) error {
	var kinds, advice []string
	for _, r := range rejected {
		kind, keys := "type "+r.name, strings.Join(r.examples, ", ")
		if r.code == moduleType {
			kind = "module " + kind
		}
		if more := r.keys - len(r.examples); more > 0 {
			keys += fmt.Sprintf(" and %d more", more)
		}
		kinds = append(kinds, fmt.Sprintf("%s (%s)", kind, keys))
		advice = append(advice, r.advice())
	}
	slices.Sort(kinds)
	slices.Sort(advice)
	first := rejected[0]
	return fmt.Errorf("the group runs %s, which cannot read these keys of %s: %s. %s", first.to.began.engine(),
		first.from.began.engine(), strings.Join(kinds, ", "), strings.Join(slices.Compact(advice), ". "))
}

func (r *rejection) advice() string {
	source := r.from.began.engine()
	sourceName, _, _ := strings.Cut(source, " ")
	switch {
	case r.code == moduleType && r.name != "vectorset":
		return "Add the module that defines the type to the group's `modules`, or delete such keys at the source"
	case strings.HasPrefix(r.to.began.engine(), sourceName):
		return "Upgrade the group to " + source + " or later"
	}
	return "Redis 7.4+ and Valkey have different formats: use a group that runs " + source + " or later, or remove those keys at the source (for a hash, " +
		"only its field expiries)"
}
