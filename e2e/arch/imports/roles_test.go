package imports

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// function summarizes what a function does outside the arguments of roles.Owner.Guard. The files are not type-checked,
// so functions are known by name and number of arguments.
type function struct {
	name   string
	params int
	// command is the position of a command that changes a role, and writesRole that of a write of replicaof to a file.
	command, writesRole string
	uses                []use
}

// use is a call, or a function that is passed on.
type use struct {
	name, at string
	// args is the number of arguments, or passedOn.
	args   int
	method bool
}

const passedOn = -1

// fileReader summarizes the functions of a file.
type fileReader struct {
	set      *token.FileSet
	packages map[string]bool
	// closures gives a unique name to each local variable of the current function that holds a function literal.
	closures  map[string]string
	functions []function
}

func functionsOf(set *token.FileSet, file *ast.File) []function {
	r := fileReader{set: set, packages: map[string]bool{}}
	for _, spec := range file.Imports {
		name := path.Base(strings.Trim(spec.Path.Value, `"`))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		r.packages[name] = true
	}
	for _, decl := range file.Decls {
		if d, ok := decl.(*ast.FuncDecl); ok && d.Body != nil {
			r.closures = map[string]string{}
			r.read(d.Name.Name, d.Type, d.Body)
		}
	}
	return r.functions
}

func (r *fileReader) read(name string, t *ast.FuncType, body *ast.BlockStmt) {
	f := function{name: name, params: t.Params.NumFields()}
	ast.Inspect(body, func(n ast.Node) bool { return r.visit(&f, n) })
	r.functions = append(r.functions, f)
}

// visit adds a node to the summary of f, and reports whether to visit its children.
func (r *fileReader) visit(f *function, n ast.Node) bool {
	add := func(args int, expressions ...ast.Expr) {
		for _, e := range expressions {
			if name := nameOf(e, r.packages); name != "" {
				_, method := e.(*ast.SelectorExpr)
				if !method {
					name = cmp.Or(r.closures[name], name)
				}
				f.uses = append(f.uses, use{name, r.set.Position(e.Pos()).String(), args, method})
			}
		}
	}
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		add(passedOn, n.Value)
	case *ast.ReturnStmt:
		add(passedOn, n.Results...)
	case *ast.AssignStmt:
		if closure, ok := n.Rhs[0].(*ast.FuncLit); ok && n.Tok == token.DEFINE && len(n.Rhs) == 1 {
			name := nameOf(n.Lhs[0], nil)
			r.closures[name] = "closure at " + r.set.Position(n.Pos()).String()
			r.read(r.closures[name], closure.Type, closure.Body)
			return false
		}
		add(passedOn, n.Rhs...)
	case *ast.CallExpr:
		name, at, words := nameOf(n.Fun, r.packages), r.set.Position(n.Pos()).String(), " "
		if name == "Guard" && r.packages["roles"] && len(n.Args) == 2 { // package consul has a Guard too
			return false
		}
		add(len(n.Args), n.Fun)
		add(passedOn, n.Args...)
		for _, arg := range n.Args {
			words += wordOf(arg)
		}
		sends := func(command string) bool { return strings.Contains(words, " "+command+" ") }
		if slices.ContainsFunc([]string{"REPLICAOF", "SLAVEOF", "FAILOVER", "REPLICATE", "CLUSTER RESET"}, sends) {
			f.command = at
		}
		if (name == "Set" || name == "Add") && strings.HasPrefix(words, " replicaof ") {
			f.writesRole = at
		}
	}
	return true
}

// wordOf returns a string literal of one word, followed by a space, and "" for any other expression.
func wordOf(e ast.Expr) string {
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING && !strings.Contains(literal.Value, " ") {
		return strings.Trim(literal.Value, "\"`") + " "
	}
	return ""
}

// nameOf returns the last name in e, or "" if it has none or belongs to an imported package.
func nameOf(e ast.Expr, packages map[string]bool) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		if x, ok := e.X.(*ast.Ident); !ok || !packages[x.Name] {
			return e.Sel.Name
		}
	}
	return ""
}

// signature identifies a function.
type signature struct {
	name   string
	params int
}

// unguarded maps the functions of a package that can change a role outside a guard to the calls that lead there.
// clients has those of internal/redis.
func (p *pkg) unguarded(clients map[signature]bool) map[signature]string {
	found := map[signature]string{}
	for before := -1; len(found) != before; {
		before = len(found)
		for _, f := range p.functions {
			self := signature{f.name, f.params}
			if f.command != "" {
				found[self] = f.command
			}
			for _, u := range f.uses {
				switch way := found[signature{u.name, u.args}]; {
				case found[self] != "":
				case way != "":
					found[self] = way + " ← " + u.at
				case u.method && clients[signature{u.name, u.args}]:
					found[self] = u.at + ": " + u.name
				}
			}
			if found[self] != "" {
				found[signature{f.name, passedOn}] = found[self]
			}
		}
	}
	return found
}

// rolesChangeUnderAGuard reports the exported functions from which a command that changes a role can be reached outside
// roles.Owner.Guard. Only the clients in internal/redis may have them. It also reports new writers of a starting
// server's role.
func rolesChangeUnderAGuard(m module) (broken []string) {
	clients := map[signature]bool{}
	for _, p := range m.sorted() { // internal/redis comes before the packages below it
		if under(p.dir, "internal/redis") && isShipped(p.dir) {
			for s := range p.unguarded(maps.Clone(clients)) {
				clients[s] = token.IsExported(s.name) && s.params != passedOn
			}
			for s, is := range maps.Clone(clients) {
				if is && s.params == 1 { // it can be passed on as an effect; other names may be those of fields
					clients[signature{s.name, passedOn}] = true
				}
			}
		}
	}
	// Prepare asks the owner first, and Renumber keeps the master.
	writers := map[string]string{"agent/apply": "Prepare", "internal/format/redisconf": "Renumber"}
	for _, p := range m.sorted() {
		if !isShipped(p.dir) || under(p.dir, "internal/redis") || p.dir == "internal/data/tempserver" { // it is in no group
			continue
		}
		for s, way := range p.unguarded(clients) {
			if s.params != passedOn && (token.IsExported(s.name) || s.name == "main") {
				broken = append(broken, fmt.Sprintf("%s: %s changes a role outside roles.Owner.Guard", way, s.name))
			}
		}
		for _, f := range p.functions {
			if f.writesRole != "" && writers[p.dir] != f.name {
				broken = append(broken, f.writesRole+": only apply.Applier.Prepare may write a role")
			}
		}
	}
	return broken
}
