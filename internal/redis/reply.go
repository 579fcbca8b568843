package redis

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// text reads a string out of a RESP2 reply.
func text(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case int64:
		return strconv.FormatInt(v, 10)
	default:
		return ""
	}
}

// number reads an integer out of a RESP2 reply, where Sentinel writes it as a string.
func number(v any) int64 {
	switch v := v.(type) {
	case int64:
		return v
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			return 0
		}
		return n
	default:
		return 0
	}
}

// EachInfoLine calls f for each "key:value" line of an INFO reply.
func EachInfoLine(info string, f func(key, value string)) {
	for len(info) > 0 {
		line := info
		if end := strings.IndexByte(info, '\n'); end >= 0 {
			line, info = info[:end], info[end+1:]
		} else {
			info = ""
		}
		line = strings.TrimSuffix(line, "\r")
		if key, value, ok := strings.Cut(line, ":"); ok {
			f(key, value)
		}
	}
}

// ParseInfo returns the fields of an INFO reply. If a name is repeated, its last value wins.
func ParseInfo(info string) Fields {
	f := Fields{}
	EachInfoLine(info, f.set)
	return f
}

// eachField calls f for each "key=value" of a comma list, as in
// "ip=10.0.0.2,port=6379,state=online,offset=42,lag=0".
func eachField(list string, f func(key, value string)) {
	for list != "" {
		var item string
		item, list, _ = strings.Cut(list, ",")
		if key, value, ok := strings.Cut(item, "="); ok {
			f(key, value)
		}
	}
}

// requiresPassword reports whether an ACL GETUSER reply shows an enabled user that requires and accepts
// password. Unlike requirepass, this is accurate when ACL rules apply (hazards C2, C4).
func requiresPassword(acl []any, password digest) bool {
	on, nopass, match := false, false, false
	for i := 0; i+1 < len(acl); i += 2 {
		values, _ := acl[i+1].([]any)
		switch text(acl[i]) {
		case "flags":
			for _, v := range values {
				on = on || text(v) == "on"
				nopass = nopass || text(v) == "nopass"
			}
		case "passwords":
			for _, v := range values {
				match = match || isDigest(text(v), password)
			}
		}
	}
	return on && !nopass && match
}

// denyingRules returns the rules in an ACL GETUSER reply that deny writes or restrict keys, or "". It
// ignores denials of single commands or data types, which clients may not need.
func denyingRules(acl []any) string {
	commands, keys := []string{"+@all"}, []string{"~*"}
	for i := 0; i+1 < len(acl); i += 2 {
		switch text(acl[i]) {
		case "commands":
			commands = ruleWords(acl[i+1])
		case "keys":
			keys = ruleWords(acl[i+1])
		case "selectors": // since Redis 7.0; these can grant what other rules deny
			if more, _ := acl[i+1].([]any); len(more) > 0 {
				return ""
			}
		}
	}
	switch {
	case !mayWrite(commands):
		return strings.Join(commands, " ")
	case !allKeys(keys):
		return cmp.Or(strings.Join(keys, " "), "resetkeys")
	}
	return ""
}

// ruleWords reads rules: a list in Redis 6.2, else one string.
func ruleWords(v any) []string {
	list, isList := v.([]any)
	if !isList {
		return strings.Fields(text(v))
	}
	out := make([]string, len(list))
	for i, one := range list {
		out[i] = text(one)
	}
	return out
}

// mayWrite reports whether the last rule that covers writes allows them.
func mayWrite(commands []string) bool {
	may := false
	for _, rule := range commands {
		switch rule {
		case "+@all", "+@write":
			may = true
		case "-@all", "-@write":
			may = false
		}
	}
	return may
}

// allKeys reports whether every key is writable. Redis 6.2 omits the "~".
func allKeys(patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return p == "*" || p == "~*" || p == "%W~*" })
}

func isDigest(hexText string, want digest) bool {
	var got digest
	if hex.DecodedLen(len(hexText)) != sha256.Size {
		return false
	}
	_, err := hex.Decode(got[:], []byte(hexText))
	return err == nil && got == want
}
