// Package imports tests the layering rules in docs/internals/architecture.md, "Packages": imports
// point downward, certain libraries are used by only one package, and decision packages perform no
// I/O.
//
// The rules are in rules_test.go. planted_test.go checks that each one detects a violation.
package imports
