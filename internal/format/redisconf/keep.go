package redisconf

import "slices"

// KeepOthers reverts the side effects of a CONFIG REWRITE, so that a temporary CONFIG SET is not
// persisted. It takes the wanted directives from after and the rest from before, modifies neither,
// and also returns the reverted names.
func KeepOthers(before, after *File, wanted func(directive string) bool) (*File, []string) {
	out := after.clone()
	var kept []string
	for _, k := range slices.Concat(after.keys(), before.keys()) {
		if wanted(k.name) || slices.Contains(kept, k.name) {
			continue
		}
		was, is := before.linesOf(k), after.linesOf(k)
		if sameLines(k.name, was, is) || sameWords(was, is) {
			continue
		}
		out.replace(func(l line) bool { return l.key() == k }, was)
		kept = append(kept, k.name)
	}
	return out, kept
}

// sameWords compares arguments regardless of how they are split into lines.
func sameWords(a, b []line) bool {
	x, y := flattenLines(a), flattenLines(b)
	return len(a) > 0 && len(b) > 0 && slices.EqualFunc(x, y, func(p, q string) bool { return p == q || normalizeValue(p) == normalizeValue(q) })
}

// LessMemory reports whether maxmemory will is lower than was. 0 or empty means unlimited.
func LessMemory(was, will string) bool {
	before, _ := Size(was)
	after, _ := Size(will)
	return after > 0 && (before == 0 || after < before)
}
