package keycopy

import (
	"context"
	"fmt"
	"maps"
	"strings"
)

// Functions returns the code of the masters' libraries by name. Engines before 7.0 have none.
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
	if isUnknownCommand(err) {
		return nil, nil
	}
	if isReply(err) { // the command is not needed if INFO shows that there is nothing to list
		if now, _ := sh.info(ctx); now["number_of_libraries"] == "0" {
			return nil, nil
		}
	}
	all := map[string]string{}
	for _, library := range list(reply) {
		f := fields(library)
		all[replyText(f["library_name"])] = replyText(f["library_code"])
	}
	return all, err
}

// sourceFunctions is Functions, but fails if the masters have different versions of a library. After Select, it
// returns none.
func (s *Side) sourceFunctions(ctx context.Context) (map[string]string, error) {
	if s.selection.Pattern != "" {
		return nil, nil
	}
	all, foundOn := map[string]string{}, map[string]*shard{}
	for _, sh := range s.shards {
		own, err := sh.functions(ctx)
		if err != nil {
			return nil, err
		}
		for name, code := range own {
			if other := foundOn[name]; other != nil && all[name] != code {
				return nil, fmt.Errorf("the function library %q differs between %s and %s: "+
					"load the same version on all masters", name, other.server, sh.server)
			}
			all[name], foundOn[name] = code, sh
		}
	}
	return all, nil
}

// checkFunctions runs each library on the target with a final line that fails, so that nothing is
// loaded.
func checkFunctions(ctx context.Context, from, to *Side) error {
	const lastLine = "redfleet_end_of_library"
	libraries, err := from.sourceFunctions(ctx)
	if err != nil {
		return err
	}
	return to.each(ctx, func(ctx context.Context, sh *shard) error {
		for name, code := range libraries {
			header, body, _ := strings.Cut(code, "\n")
			engine, _, _ := strings.Cut(strings.ReplaceAll(header, "\t", " "), " ")
			probe := fmt.Sprintf("%s name=redfleet_probe\n(function(...) %s\nend)() %s()", engine, body, lastLine)
			switch _, err := sh.do(ctx, "FUNCTION", "LOAD", probe); {
			case err == nil, isOOM(err), strings.Contains(err.Error(), lastLine):
			case isUnknownCommand(err):
				return fmt.Errorf("%w: it contains functions, and %s runs %s, which does not support them",
					ErrNewer, sh.server, sh.began.engine())
			case isReply(err):
				return fmt.Errorf("%s cannot load the function library %q: %w", sh.began.engine(), name, err)
			default:
				return err
			}
		}
		return nil
	})
}

// SyncFunctions leaves each master of the target with the source's libraries and no others.
func SyncFunctions(ctx context.Context, from, to *Side) error {
	return copyFunctions(ctx, from, to, true, false)
}

// copyFunctions loads the source's libraries on each master of the target. It copies their code, which every engine
// reads, and not FUNCTION DUMP. Outdated libraries are deleted first, because a function can move between libraries.
// With keep, it fails rather than replace a library.
func copyFunctions(ctx context.Context, from, to *Side, deleteOthers, keep bool) error {
	libraries, err := from.sourceFunctions(ctx)
	if err != nil {
		return err
	}
	return to.each(ctx, func(ctx context.Context, sh *shard) error {
		loaded, err := sh.functions(ctx)
		if err != nil {
			return err
		}
		var commands []command
		for name, code := range loaded {
			if deleteOthers && libraries[name] != code {
				commands = append(commands, command{"FUNCTION", "DELETE", name})
			}
		}
		for name, code := range libraries {
			if loaded[name] != code && keep {
				commands = append(commands, command{"FUNCTION", "LOAD", code})
			} else if loaded[name] != code {
				commands = append(commands, command{"FUNCTION", "LOAD", "REPLACE", code})
			}
		}
		for _, c := range commands {
			if _, err := sh.do(ctx, c...); err != nil {
				return err
			}
		}
		return nil
	})
}
