package text

import "strings"

// maxSuggestedLength limits the words that are compared by edit distance, which takes quadratic time. Names have at most 63 letters.
const maxSuggestedLength = 64

// Nearest returns the known word that word most likely misspells, ignoring case and treating "_" as
// "-". It allows one edit per three letters, and falls back to a unique prefix match. Ties go to
// the first word in known, so callers must sort map keys.
func Nearest(word string, known []string) (string, bool) {
	w := foldName(word)
	best, bestDistance := "", len(w)/3+1
	for _, k := range known {
		if len(w) > maxSuggestedLength || max(len(w)-len(k), len(k)-len(w)) >= bestDistance {
			continue
		}
		if d := editDistance(w, foldName(k)); d < bestDistance {
			best, bestDistance = k, d
		}
	}
	if best != "" {
		return best, true
	}
	return onlyWithPrefix(w, known)
}

// onlyWithPrefix returns the known word that is a prefix or extension of w ("warn" for "warning"),
// if there is exactly one.
func onlyWithPrefix(w string, known []string) (string, bool) {
	found := ""
	for _, k := range known {
		f := foldName(k)
		if min(len(w), len(f)) < 3 || !strings.HasPrefix(f, w) && !strings.HasPrefix(w, f) {
			continue
		}
		if found != "" {
			return "", false
		}
		found = k
	}
	return found, found != ""
}

func foldName(s string) string {
	return strings.ReplaceAll(strings.ToLower(s), "_", "-")
}

// editDistance counts the letters to insert, delete, replace or swap with their
// neighbour (optimal string alignment), by bytes: names are ASCII.
func editDistance(a, b string) int {
	before, above, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range above {
		above[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(above[j]+1, row[j-1]+1, above[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, above, row = above, row, before
	}
	return above[len(b)]
}
