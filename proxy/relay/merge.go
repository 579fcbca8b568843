package relay

import (
	"bytes"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// merger combines the replies of one or more servers.
type merger = func(replies [][]byte) []byte

// ifAllSucceed returns the first error, and merges only if there is none.
func ifAllSucceed(merge merger) merger {
	return func(replies [][]byte) []byte {
		if i := slices.IndexFunc(replies, resp.Failed); i >= 0 {
			return replies[i]
		}
		return merge(replies)
	}
}

// ifOneSucceeds merges the successful replies. If all failed, it prefers an error other than NOTBUSY.
func ifOneSucceeds(merge merger) merger {
	return func(replies [][]byte) []byte {
		if good := slices.DeleteFunc(slices.Clone(replies), resp.Failed); len(good) > 0 {
			return merge(good)
		}
		busy := func(reply []byte) bool { return !bytes.HasPrefix(reply, []byte("-NOTBUSY")) }
		return replies[max(slices.IndexFunc(replies, busy), 0)]
	}
}

// The mergers below are called only with successful replies.

func firstOf(replies [][]byte) []byte { return replies[0] }

func sumOf(replies [][]byte) []byte { return fold(replies, func(a, b int) int { return a + b }) }

func minOf(replies [][]byte) []byte { return fold(replies, func(a, b int) int { return min(a, b) }) }

func maxOf(replies [][]byte) []byte { return fold(replies, func(a, b int) int { return max(a, b) }) }

// fold combines integers, or arrays element by element. For other types it returns the first reply.
func fold(replies [][]byte, combine func(a, b int) int) []byte {
	switch kind, n, _ := resp.Head(replies[0]); {
	case kind == ':':
		for _, reply := range replies[1:] {
			_, other, _ := resp.Head(reply)
			n = combine(n, other)
		}
		return resp.AppendHead(nil, ':', n)
	case kind == '*' && n > 0:
		columns := make([][][]byte, n)
		for _, reply := range replies {
			for i, item := range resp.Items(reply) {
				columns[i%n] = append(columns[i%n], item)
			}
		}
		out := resp.AppendHead(nil, '*', n)
		for _, column := range columns {
			out = append(out, fold(column, combine)...)
		}
		return out
	}
	return replies[0]
}

// concatArrays concatenates arrays.
func concatArrays(replies [][]byte) []byte {
	if kind := replies[0][0]; kind != '*' && kind != '~' {
		return replies[0]
	}
	total, items := 0, [][]byte{nil}
	for _, reply := range replies {
		_, n, rest := resp.Head(reply)
		total, items = total+max(n, 0), append(items, rest)
	}
	items[0] = resp.AppendHead(nil, replies[0][0], total)
	return bytes.Join(items, nil)
}

func arrayOf(items [][]byte) []byte {
	return append(resp.AppendHead(nil, '*', len(items)), bytes.Join(items, nil)...)
}

// pickRandomKey picks one of the shards' RANDOMKEY replies by hashing them.
func pickRandomKey(replies [][]byte) []byte {
	keys := slices.DeleteFunc(slices.Clone(replies), func(reply []byte) bool {
		kind, n, _ := resp.Head(reply)
		return kind != '$' || n < 0
	})
	if len(keys) == 0 {
		return replies[0]
	}
	return keys[fleet.SlotOf(string(bytes.Join(keys, nil)))%len(keys)]
}

// mergeInKeyOrder merges MGET replies in the original key order. partOf maps each key to its reply.
func mergeInKeyOrder(replies [][]byte, partOf []int) []byte {
	values := make([][][]byte, len(replies))
	for i, reply := range replies {
		values[i] = resp.Items(reply)
	}
	out := resp.AppendHead(nil, '*', len(partOf))
	for _, i := range partOf {
		if len(values[i]) == 0 {
			return resp.Error("ERR redfleet proxy: a server returned too few values for MGET")
		}
		out, values[i] = append(out, values[i][0]...), values[i][1:]
	}
	return out
}
