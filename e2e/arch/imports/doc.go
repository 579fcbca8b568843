// Package imports tests the layering rules in docs/internals/architecture.md, "Packages": imports
// point downward, certain libraries are used by only one package, decision packages perform no
// I/O, and roles change only under the guard of package roles.
//
// The rules are in rules_test.go. planted_test.go checks that each one detects a violation.
package imports
