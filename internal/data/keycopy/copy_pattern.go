package keycopy

// matches reports whether SCAN with this MATCH pattern returns a name. Like the engines, it compares bytes and accepts
// every pattern.
func matches(pattern, name string) bool {
	if name == "" {
		return pattern == "*"
	}
	// After a mismatch, only the last star needs to take another byte.
	var afterStar, atStar string
	for starred := false; name != "" || pattern != ""; {
		if pattern != "" && pattern[0] == '*' {
			if pattern = pattern[1:]; pattern == "" {
				return true
			}
			starred, afterStar, atStar = true, pattern, name
		} else if rest, ok := matchByte(pattern, name); ok {
			pattern, name = rest, name[1:]
		} else if starred && atStar != "" {
			atStar = atStar[1:]
			pattern, name = afterStar, atStar
		} else {
			return false
		}
	}
	return true
}

// matchByte compares the first element of a pattern with the first byte of name, and returns the rest of the pattern.
func matchByte(pattern, name string) (rest string, ok bool) {
	switch {
	case pattern == "" || name == "":
		return "", false
	case pattern[0] == '[':
		return matchClass(pattern[1:], name[0])
	case pattern[0] == '\\' && len(pattern) > 1:
		return pattern[2:], pattern[1] == name[0]
	}
	return pattern[1:], pattern[0] == '?' || pattern[0] == name[0]
}

// matchClass is matchByte for what follows an opening bracket. The closing one is optional.
func matchClass(p string, c byte) (rest string, ok bool) {
	negated := p != "" && p[0] == '^'
	if negated {
		p = p[1:]
	}
	for p != "" && p[0] != ']' {
		switch {
		case p[0] == '\\' && len(p) > 1:
			ok, p = ok || p[1] == c, p[2:]
		case len(p) > 2 && p[1] == '-':
			ok, p = ok || min(p[0], p[2]) <= c && c <= max(p[0], p[2]), p[3:]
		default:
			ok, p = ok || p[0] == c, p[1:]
		}
	}
	return p[min(1, len(p)):], ok != negated
}
