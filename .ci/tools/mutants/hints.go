package main

import (
	"slices"
	"strings"
	"sync"
)

// hints are the tests that caught the last mutants of each file. One of them mostly
// catches the next, in a small part of the time that the package's tests take.
type hints struct {
	mu     sync.Mutex
	recent map[string][]string
}

// hintsKept is how many are tried before all tests are.
const hintsKept = 3

func hintKey(d depth, m *mutant) string {
	file, _, _ := strings.Cut(m.name, ":")
	return d.dir + " " + file
}

// of gives the tests to try first, the last that caught one before the others.
func (h *hints) of(d depth, m *mutant) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.recent[hintKey(d, m)]
}

func (h *hints) note(d depth, m *mutant, test string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.recent == nil {
		h.recent = map[string][]string{}
	}
	others := slices.DeleteFunc(slices.Clone(h.recent[hintKey(d, m)]), func(t string) bool { return t == test })
	h.recent[hintKey(d, m)] = append([]string{test}, others[:min(len(others), hintsKept-1)]...)
}
