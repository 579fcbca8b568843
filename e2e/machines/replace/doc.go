// Package replace tests replacing a dead node, under a new name or the same one. The tests need
// real machines and the e2e build tag.
package replace
