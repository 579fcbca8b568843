package keycopy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
)

// ModuleType is a module's data type, with one of its keys.
type ModuleType struct {
	Name string
	Key  Key
	// Payload is the key's DUMP payload, with a version that every engine accepts.
	Payload string
}

// ModuleTypes scans the side for the types of loadable modules, and returns those that have keys, sorted by name.
func (s *Side) ModuleTypes(ctx context.Context) ([]ModuleType, error) {
	var mu sync.Mutex
	found := map[string]ModuleType{}
	err := runBatches(ctx, s.walkAll, func(ctx context.Context, b batch) error {
		types, err := b.types(ctx)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for i, kind := range types {
			if _, seen := found[kind.text]; seen || isCommonType(kind.text) || readCommand(kind.text, mismatch{}) != nil {
				continue
			}
			values, err := batch{b.from, b.db, b.names[i : i+1]}.read(ctx)
			if err != nil {
				return err
			}
			if p := values[0].payload; p != "" && p[0] == moduleType {
				found[kind.text] = ModuleType{kind.text, Key{b.db, b.names[i]},
					b.from.withFooter(p[:len(p)-footer], portableVersion)}
			}
		}
		return nil
	})
	return slices.SortedFunc(maps.Values(found), func(a, b ModuleType) int { return strings.Compare(a.Name, b.Name) }), err
}

// SearchIndexes returns the sorted names of the indexes of a search module. They are not keys, so no copy includes them.
func (s *Side) SearchIndexes(ctx context.Context) (names []string) {
	for _, sh := range s.shards {
		if sh.began["module"] == "" {
			continue
		}
		reply, _ := sh.do(ctx, "FT._LIST") // unknown without such a module
		for _, name := range list(reply) {
			names = append(names, replyText(name))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// hasModulesOf reports whether each server of s has all the modules that other has.
func (s *Side) hasModulesOf(other *Side) bool {
	for _, theirs := range other.shards {
		for field := range theirs.began {
			lacks := func(sh *shard) bool { return sh.began[field] == "" }
			if strings.HasPrefix(field, moduleField) && slices.ContainsFunc(s.shards, lacks) {
				return false
			}
		}
	}
	return true
}
