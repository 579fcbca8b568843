package main

import (
	"cmp"
	"slices"
	"strings"
	"sync"
)

// history counts the mutants that each test has caught in each file.
type history struct {
	mu     sync.Mutex
	caught map[historyKey]int
}

type historyKey struct {
	test *test
	file string
}

func keyOf(t *test, m *mutant) historyKey {
	file, _, _ := strings.Cut(m.name, ":")
	return historyKey{t, file}
}

func (h *history) record(t *test, m *mutant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.caught == nil {
		h.caught = map[historyKey]int{}
	}
	h.caught[keyOf(t, m)]++
}

// order returns the tests that reach m, or those that do not. Quick tests come first, and so do
// those that have caught other mutants in m's file.
func (h *history) order(tests []*test, m *mutant, reaching bool) []*test {
	h.mu.Lock()
	defer h.mu.Unlock()
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.reaches[m.number] != reaching })
	cost := func(t *test) float64 { return t.duration.Seconds() / float64(1+h.caught[keyOf(t, m)]) }
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(cost(a), cost(b)) })
	return tests
}
