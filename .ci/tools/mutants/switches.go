package main

import (
	"go/ast"
	"go/token"
	"strconv"
)

// This file builds the instrumented expressions. A switch is a call to a function in switchCode.

// switchCode is added to each mutated package. Its arguments are the package name and a bound on the
// numbers of its mutants. If MUTANT_LOG names a file, each mutant that is reached is logged there once.
// A moved bound counts as reached only if it would change the result of the comparison.
const switchCode = `package %s

import (
	"os"
	"strconv"
	"sync/atomic"
)

var (
	mutant_number, _ = strconv.Atoi(os.Getenv("MUTANT"))
	mutant_log, _    = os.OpenFile(os.Getenv("MUTANT_LOG"), os.O_WRONLY|os.O_APPEND, 0)
	mutant_reached   [%d]atomic.Bool
)

func mutant_reach(n int) {
	if !mutant_reached[n].Load() && !mutant_reached[n].Swap(true) {
		mutant_log.WriteString(strconv.Itoa(n) + "\n")
	}
}

func mutant_on(n int) bool {
	if mutant_log != nil {
		mutant_reach(n)
	}
	return mutant_number == n
}

func mutant_pick[T any](n int, was, other T) T {
	if mutant_log != nil {
		if b, ok := any(was).(bool); !ok || any(other) != b {
			mutant_reach(n)
		}
	}
	if mutant_number == n {
		return other
	}
	return was
}
`

func number(id int) ast.Expr { return &ast.BasicLit{Kind: token.INT, Value: strconv.Itoa(id)} }

func on(id int) ast.Expr {
	return &ast.CallExpr{Fun: ast.NewIdent("mutant_on"), Args: []ast.Expr{number(id)}}
}

func negated(id int, e ast.Expr) ast.Expr {
	return &ast.ParenExpr{X: &ast.BinaryExpr{X: on(id), Op: token.NEQ, Y: &ast.ParenExpr{X: e}}}
}

func pick(id int, was, other ast.Expr) ast.Expr {
	return &ast.CallExpr{Fun: ast.NewIdent("mutant_pick"), Args: []ast.Expr{number(id), was, other}}
}

// moved instruments a comparison to toggle whether its bound is inclusive.
func moved(id int, now ast.Node) ast.Expr {
	was := inner(now).(*ast.BinaryExpr)
	other := map[token.Token]token.Token{
		token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR,
	}[was.Op]
	return pick(id, now.(ast.Expr), &ast.BinaryExpr{X: was.X, Op: other, Y: was.Y})
}

// swappedCases adds an alternative copy of a switch with cases i and i+1 swapped.
func swappedCases(id int, now ast.Stmt, i int) ast.Stmt {
	was := innerSwitch(now)
	list := append([]ast.Stmt(nil), was.Body.List...)
	list[i], list[i+1] = list[i+1], list[i]
	return &ast.IfStmt{
		Cond: on(id),
		Body: &ast.BlockStmt{List: []ast.Stmt{&ast.SwitchStmt{Body: &ast.BlockStmt{List: list}}}},
		Else: &ast.BlockStmt{List: []ast.Stmt{now}},
	}
}

func innerSwitch(s ast.Stmt) *ast.SwitchStmt {
	for {
		switch x := s.(type) {
		case *ast.SwitchStmt:
			return x
		case *ast.IfStmt:
			s = x.Else.(*ast.BlockStmt).List[0]
		}
	}
}
