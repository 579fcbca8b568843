package main

import (
	"slices"
	"strings"
	"sync"
)

// hints records the tests that caught the latest mutants of each file. They usually catch the next
// one too, much faster than the package's full test run.
type hints struct {
	mu     sync.Mutex
	recent map[string][]string
}

// hintsKept is the number of tests to try before a full run.
const hintsKept = 3

func hintKey(d depth, m *mutant) string {
	file, _, _ := strings.Cut(m.name, ":")
	return d.dir + " " + file
}

// of returns the tests to try first, most recently successful first.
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
