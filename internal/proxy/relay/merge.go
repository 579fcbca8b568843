package relay

import (
	"bytes"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/resp"
)

// These make one reply of those of several shards, none of which is an error.

func same(replies [][]byte) []byte { return replies[0] }

func sum(replies [][]byte) []byte {
	total := 0
	for _, reply := range replies {
		_, n, _ := resp.Head(reply)
		total += n
	}
	return resp.AppendHead(nil, ':', total)
}

// least is that of numbers, or of each number of arrays.
func least(replies [][]byte) []byte {
	kind, n, _ := resp.Head(replies[0])
	if kind != '*' {
		for _, reply := range replies {
			_, other, _ := resp.Head(reply)
			n = min(n, other)
		}
		return resp.AppendHead(nil, ':', n)
	}
	columns := make([][][]byte, n)
	for _, reply := range replies {
		for i, item := range resp.Items(reply) {
			columns[i%n] = append(columns[i%n], item)
		}
	}
	out := resp.AppendHead(nil, '*', n)
	for _, column := range columns {
		out = append(out, least(column)...)
	}
	return out
}

func joined(replies [][]byte) []byte {
	total, items := 0, [][]byte{nil}
	for _, reply := range replies {
		_, n, rest := resp.Head(reply)
		total, items = total+n, append(items, rest)
	}
	items[0] = resp.AppendHead(nil, '*', total)
	return bytes.Join(items, nil)
}

// anyOne is one of the keys that the shards have drawn, by lot of their own.
func anyOne(replies [][]byte) []byte {
	keys := slices.DeleteFunc(slices.Clone(replies), func(reply []byte) bool {
		kind, n, _ := resp.Head(reply)
		return kind != '$' || n < 0
	})
	if len(keys) == 0 {
		return replies[0]
	}
	return keys[fleet.SlotOf(string(bytes.Join(keys, nil)))%len(keys)]
}

// inOrder puts the values of several MGET into the order of the keys, of which each went to the part that is named.
func inOrder(replies [][]byte, partOf []int) []byte {
	values := make([][][]byte, len(replies))
	for i, reply := range replies {
		values[i] = resp.Items(reply)
	}
	out := resp.AppendHead(nil, '*', len(partOf))
	for _, i := range partOf {
		if len(values[i]) == 0 {
			return resp.Error("ERR redfleet proxy: a server has answered MGET with too few values")
		}
		out, values[i] = append(out, values[i][0]...), values[i][1:]
	}
	return out
}
