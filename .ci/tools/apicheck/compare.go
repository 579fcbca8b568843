package main

import (
	"go/types"
	"maps"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// incompatibleChanges returns one message for each change.
func incompatibleChanges(old, current module) (messages []string) {
	messages = exposedChanges(old, current)
	// Aliases come last, so that a type with several names keeps the one it was declared with.
	var declared, aliases []typeName
	for name, obj := range old.typeNames {
		switch {
		case !obj.Exported() || !old.isPublic(name.path):
		case obj.IsAlias():
			aliases = append(aliases, name)
		default:
			declared = append(declared, name)
		}
	}
	names := slices.Concat(declared, aliases)
	defer old.renameTypes(names)()
	defer current.renameTypes(names)()
	for _, change := range apidiff.ModuleChanges(old.api(), current.api()).Changes {
		if !change.Compatible {
			messages = append(messages, strings.ReplaceAll(change.Message, old.path+"/", "./"))
		}
	}
	return messages
}

type typeName struct{ path, name string }

// typeNames iterates over the module's package-level types and aliases in sorted order.
func (m module) typeNames(yield func(typeName, *types.TypeName) bool) {
	for _, path := range slices.Sorted(maps.Keys(m.packages)) {
		scope := m.packages[path].Scope()
		for _, name := range scope.Names() {
			if obj, ok := scope.Lookup(name).(*types.TypeName); ok && !yield(typeName{path, name}, obj) {
				return
			}
		}
	}
}

// renameTypes prevents apidiff, which matches the types of other packages by path and name, from
// reporting harmless moves. A type that one of the public names refers to gets that name, so its
// fields and methods are compared wherever it is declared. Types that callers could not name all
// become internal.T; exposedChanges compares those. It returns a function that restores the names.
func (m module) renameTypes(public []typeName) (restore func()) {
	objects := maps.Collect(m.typeNames)
	original := map[*types.TypeName]types.TypeName{}
	rename := func(obj *types.TypeName, pkg *types.Package, name string) {
		if _, renamed := original[obj]; !renamed && obj.Pkg() != nil && m.packages[obj.Pkg().Path()] != nil {
			original[obj] = *obj
			*obj = *types.NewTypeName(obj.Pos(), pkg, name, obj.Type())
		}
	}
	for _, name := range public {
		if obj := objects[name]; obj != nil {
			if named, ok := types.Unalias(obj.Type()).(*types.Named); ok && named.TypeArgs().Len() == 0 {
				rename(named.Obj(), m.packages[name.path], name.name)
			}
		}
	}
	internal := types.NewPackage("internal", "internal")
	for name, obj := range objects {
		// apidiff already handles the unexported types of public packages.
		if !obj.IsAlias() && (obj.Exported() || !m.isPublic(name.path)) {
			rename(obj, internal, "T")
		}
	}
	return func() {
		for obj, was := range original {
			*obj = was
		}
	}
}

// api returns the public packages.
func (m module) api() *apidiff.Module {
	api := &apidiff.Module{Path: m.path}
	for path, pkg := range m.packages {
		if m.isPublic(path) {
			api.Packages = append(api.Packages, pkg)
		}
	}
	return api
}
