package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// exposedChanges compares the types that a program cannot name, but can reach through the fields, parameters and results of
// the public API. Since their names do not matter, it pairs them by the way that leads to them. Each message has the shortest.
func exposedChanges(old, current module) []string {
	w := walk{old: old, seen: map[[2]types.Type]bool{}, named: map[types.Type]bool{}}
	for _, path := range slices.Sorted(maps.Keys(old.packages)) {
		if !old.isPublic(path) || current.packages[path] == nil {
			continue
		}
		scope := old.packages[path].Scope()
		for _, name := range scope.Names() {
			was, is := scope.Lookup(name), current.packages[path].Scope().Lookup(name)
			if !was.Exported() || is == nil {
				continue
			}
			if _, ok := was.(*types.TypeName); ok {
				w.named[types.Unalias(was.Type())] = true
			}
			w.queue = append(w.queue, pair{"." + strings.TrimPrefix(path, old.path) + "." + name, was.Type(), is.Type(), false})
		}
	}
	for len(w.queue) > 0 {
		p := w.queue[0]
		w.queue = w.queue[1:]
		w.compare(p)
	}
	return w.messages
}

// pair is a type of the old version, and the one in its place now.
type pair struct {
	way     string
	was, is types.Type
	// hidden is set within the declaration of a type that has no public name. apidiff reports all other changes.
	hidden bool
}

// walk is a breadth-first search over pairs.
type walk struct {
	old module
	// named contains the old types that have a public name.
	named    map[types.Type]bool
	seen     map[[2]types.Type]bool
	queue    []pair
	messages []string
}

func (w *walk) report(p pair, format string, args ...any) {
	if p.hidden {
		w.messages = append(w.messages, p.way+": "+fmt.Sprintf(format, args...))
	}
}

func (w *walk) compare(p pair) {
	p.was, p.is = types.Unalias(p.was), types.Unalias(p.is)
	if named, ok := p.was.(*types.Named); ok && w.isOwn(named) {
		key := [2]types.Type{p.was, p.is}
		if w.seen[key] {
			return
		}
		w.seen[key] = true
		p.hidden = !w.named[named.Origin()]
		w.compareMembers(p)
		if types.Comparable(p.was) && !types.Comparable(p.is) {
			w.report(pair{way: p.way + " ==", hidden: p.hidden}, "%s is no longer comparable", p.was)
		}
		p.was, p.is = p.was.Underlying(), p.is.Underlying()
	} else if _, ok := p.was.(*types.Struct); ok || types.IsInterface(p.was) && named == nil {
		w.compareMembers(p)
	}
	wasShape, was := split(p.was)
	isShape, is := split(p.is)
	if wasShape != isShape {
		w.report(p, "changed from %s to %s", p.was, p.is)
		return
	}
	for i := range was {
		w.queue = append(w.queue, pair{p.way, was[i], is[i], p.hidden})
	}
}

func (w *walk) isOwn(t *types.Named) bool {
	return t.Obj().Pkg() != nil && w.old.packages[t.Obj().Pkg().Path()] != nil
}

// compareMembers pairs the exported fields and methods.
func (w *walk) compareMembers(p pair) {
	was, is := members(p.was), members(p.is)
	for _, name := range slices.Sorted(maps.Keys(was)) {
		member := pair{way: p.way + "." + name, was: was[name].Type(), hidden: p.hidden}
		if now := is[name]; now == nil {
			w.report(member, "removed from %s", p.was)
		} else if isField(now) != isField(was[name]) {
			w.report(member, "changed between a field and a method")
		} else {
			member.is = now.Type()
			w.queue = append(w.queue, member)
		}
	}
	if !implementable(p.was) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if was[name] == nil && types.IsInterface(p.is) {
			w.report(pair{way: p.way + "." + name, hidden: p.hidden}, "added to an interface")
		}
	}
}

func isField(obj types.Object) bool {
	_, ok := obj.(*types.Var)
	return ok
}

// implementable reports whether t is an interface that a type of another package can satisfy.
func implementable(t types.Type) bool {
	iface, ok := t.Underlying().(*types.Interface)
	return ok && !slices.ContainsFunc(slices.Collect(iface.Methods()), func(m *types.Func) bool { return !m.Exported() })
}

// members returns the exported fields and methods of a variable of type t, including promoted ones.
func members(t types.Type) map[string]types.Object {
	found := map[string]types.Object{}
	for _, name := range memberNames(t, map[types.Type]bool{}) {
		if obj, _, _ := types.LookupFieldOrMethod(t, true, nil, name); obj != nil && obj.Exported() {
			found[name] = obj
		}
	}
	return found
}

func memberNames(t types.Type, seen map[types.Type]bool) (names []string) {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if seen[t] {
		return nil
	}
	seen[t] = true
	for _, receiver := range []types.Type{t, types.NewPointer(t)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			names = append(names, method.Obj().Name())
		}
	}
	if fields, ok := t.Underlying().(*types.Struct); ok {
		for field := range fields.Fields() {
			if names = append(names, field.Name()); field.Embedded() {
				names = append(names, memberNames(field.Type(), seen)...)
			}
		}
	}
	return names
}

// split returns the outermost form of a type, and the types that it is made of, without those of fields and methods.
func split(t types.Type) (shape string, parts []types.Type) {
	switch t := t.(type) {
	case *types.Named:
		name, _, _ := strings.Cut(t.String(), "[")
		return name, slices.Collect(t.TypeArgs().Types())
	case *types.Map:
		return "map", []types.Type{t.Key(), t.Elem()}
	case *types.Array:
		return fmt.Sprint("array ", t.Len()), []types.Type{t.Elem()}
	case *types.Chan:
		return fmt.Sprint("chan ", t.Dir()), []types.Type{t.Elem()}
	case interface{ Elem() types.Type }:
		return fmt.Sprintf("%T", t), []types.Type{t.Elem()}
	case *types.Signature:
		for _, v := range slices.Concat(slices.Collect(t.Params().Variables()), slices.Collect(t.Results().Variables())) {
			parts = append(parts, v.Type())
		}
		return fmt.Sprint("func ", t.Params().Len(), t.Results().Len(), t.Variadic()), parts
	case *types.Basic:
		return fmt.Sprint("basic ", t.Kind()), nil
	default:
		return fmt.Sprintf("%T", t), nil
	}
}
