package restore

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/redfleet/redfleet/internal/data/keycopy"
)

// owners records which of several data files holds each key. Unlike the shards of a backup, files have no slots: they
// can come from client-side sharding, or by mistake be two copies of one shard. A nil *owners stands for a source that
// needs no such record.
type owners struct {
	parts []part
	// keys maps a 128-bit hash to the index of a part. It takes less memory than the names would.
	keys  map[[2]uint64]int32
	seeds [2]maphash.Seed
	// libraries are the function libraries by name. Every shard of a cluster has the same ones.
	libraries map[string]library
}

type library struct {
	code string
	part int
}

func newOwners(parts []part) *owners {
	if len(parts) < 2 || parts[0].name == "" {
		return nil
	}
	return &owners{parts: parts, keys: map[[2]uint64]int32{}, libraries: map[string]library{},
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (o *owners) hash(k keycopy.Key) [2]uint64 {
	return [2]uint64{maphash.Comparable(o.seeds[0], k), maphash.Comparable(o.seeds[1], k)}
}

// add records the keys and function libraries of a part, and refuses those that conflict with another part's.
func (o *owners) add(ctx context.Context, i int, side *keycopy.Side, libraries map[string]string) error {
	if o == nil {
		return nil
	}
	for name, code := range libraries {
		if first, seen := o.libraries[name]; seen && first.code != code {
			return fmt.Errorf("%s and %s have different code for the function library %q; use files saved at the same time, or load the "+
				"same version on every shard and save them again", o.parts[first.part].name, o.parts[i].name, name)
		}
		o.libraries[name] = library{code, i}
	}
	return side.EachKey(ctx, func(k keycopy.Key) error {
		hash := o.hash(k)
		if first, seen := o.keys[hash]; seen && int(first) != i {
			return fmt.Errorf("the key %s is in both %s and %s, so they are not different shards (a master and its replica, or dumps "+
				"from different times?); pass one file per shard with --from", k, o.parts[first].name, o.parts[i].name)
		}
		o.keys[hash] = int32(i)
		return nil
	})
}

// subset selects the keys of a part. The last part, which is added last, also gets the keys that no part has.
func (o *owners) subset(i int) keycopy.Subset {
	if o == nil {
		return nil
	}
	return func(k keycopy.Key) bool {
		owner, known := o.keys[o.hash(k)]
		return known && int(owner) == i || !known && i == len(o.parts)-1
	}
}
