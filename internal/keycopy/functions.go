package keycopy

import (
	"context"
	"maps"
)

// Functions has the code of each library of the side's masters, by its name. An engine before 7.0 has none.
func (s *Side) Functions(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	for _, sh := range s.shards {
		own, err := sh.functions(ctx)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, own)
	}
	return all, nil
}

func (sh *shard) functions(ctx context.Context) (map[string]string, error) {
	reply, err := sh.do(ctx, "FUNCTION", "LIST", "WITHCODE")
	if unknown(err) {
		return nil, nil
	}
	all := map[string]string{}
	for _, library := range list(reply) {
		f := fields(library)
		all[text(f["library_name"])] = text(f["library_code"])
	}
	return all, err
}

// CopyFunctions loads the source's libraries on each master of the target, over those of their names. Their code
// is taken, which every engine reads, and not FUNCTION DUMP.
func CopyFunctions(ctx context.Context, from, to *Side) error {
	libraries, err := from.Functions(ctx)
	if err != nil {
		return err
	}
	return to.each(ctx, func(ctx context.Context, sh *shard) error {
		for _, code := range libraries {
			if _, err := sh.do(ctx, "FUNCTION", "LOAD", "REPLACE", code); err != nil {
				return err
			}
		}
		return nil
	})
}

func list(reply any) []any {
	items, _ := reply.([]any)
	return items
}

func text(reply any) string {
	s, _ := reply.(string)
	return s
}

// fields reads a reply of names and values.
func fields(reply any) map[string]any {
	all := map[string]any{}
	for items := list(reply); len(items) >= 2; items = items[2:] {
		all[text(items[0])] = items[1]
	}
	return all
}
