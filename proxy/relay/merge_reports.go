package relay

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
)

// textOf returns the text of a bulk or verbatim string.
func textOf(reply []byte) string {
	if reply[0] == '=' {
		return strings.TrimPrefix(resp.Text(reply), "txt:")
	}
	return resp.Text(reply)
}

// withText returns a string of the same type as a reply.
func withText(reply []byte, text string) []byte {
	if reply[0] == '=' {
		return fmt.Appendf(nil, "=%d\r\ntxt:%s\r\n", len("txt:")+len(text), text)
	}
	return resp.AppendBulk(nil, text)
}

func joinTexts(replies [][]byte) []byte {
	var text strings.Builder
	for _, reply := range replies {
		text.WriteString(textOf(reply))
	}
	return withText(replies[0], text.String())
}

// withHeading prefixes a human-readable report with the server's address.
func withHeading(from *server, reply []byte) []byte {
	return withText(reply, fmt.Sprintf("# %s\n%s\n\n", from.addr, strings.TrimRight(textOf(reply), "\n")))
}

// mergeChannels lists each channel once, omitting redfleet's own.
func mergeChannels(replies [][]byte) []byte {
	internal := func(item []byte) bool { return redis.OwnChannel(resp.Text(item)) }
	channels := slices.DeleteFunc(resp.Items(concatArrays(replies)), internal)
	slices.SortFunc(channels, bytes.Compare)
	return arrayOf(slices.CompactFunc(channels, bytes.Equal))
}

// newestEntries merges slow logs, and keeps as many entries as the command asks for.
func newestEntries(c call) merger {
	count := 10
	if len(c.args) > 2 {
		count, _ = strconv.Atoi(string(c.args[2]))
	}
	return func(replies [][]byte) []byte {
		entries := resp.Items(concatArrays(replies))
		// Unix times all have the same number of digits.
		slices.SortStableFunc(entries, func(a, b []byte) int { return cmp.Compare(itemText(b, 1), itemText(a, 1)) })
		if count >= 0 {
			entries = entries[:min(count, len(entries))]
		}
		return arrayOf(entries)
	}
}

// fieldsOf returns the alternating names and values of a map, which in RESP2 is an array.
func fieldsOf(reply []byte) [][]byte {
	if kind, n, rest := resp.Head(reply); kind == '%' {
		reply = append(resp.AppendHead(nil, '*', 2*n), rest...)
	}
	return resp.Items(reply)
}

// runningFunction picks the FUNCTION STATS of a server that runs a function, if there is one.
func runningFunction(replies [][]byte) []byte {
	running := slices.IndexFunc(replies, func(reply []byte) bool {
		fields := fieldsOf(reply)
		return len(fields) > 1 && len(fieldsOf(fields[1])) > 0
	})
	return replies[max(running, 0)]
}

// sumFields adds up the integers of nested maps. Ratios and averages are those of the first server.
func sumFields(replies [][]byte) []byte {
	kind := replies[0][0]
	if kind != '%' && kind != '*' {
		return sumOf(replies)
	}
	var names []string
	values := map[string][][]byte{}
	for _, reply := range replies {
		for field := range slices.Chunk(fieldsOf(reply), 2) {
			name := resp.Text(field[0])
			if values[name] == nil {
				names = append(names, name)
			} else if strings.HasSuffix(name, "per-key") {
				continue
			}
			values[name] = append(values[name], field[len(field)-1])
		}
	}
	out := resp.V2.Map(nil, len(names))
	if kind == '%' {
		out = resp.V3.Map(nil, len(names))
	}
	for _, name := range names {
		out = append(resp.AppendBulk(out, name), sumFields(values[name])...)
	}
	return out
}

// summedInfo are the fields of INFO that are added up over the shards.
const summedInfo = " connected_clients blocked_clients pubsub_clients tracking_clients" +
	" used_memory used_memory_rss used_memory_peak used_memory_dataset used_memory_overhead maxmemory" +
	" rdb_changes_since_last_save total_connections_received total_commands_processed instantaneous_ops_per_sec" +
	" total_net_input_bytes total_net_output_bytes rejected_connections expired_keys expired_subkeys expired_fields" +
	" evicted_keys evicted_clients keyspace_hits keyspace_misses total_error_replies pubsubshard_channels "

// mergeInfo returns the first server's INFO, with the keyspace and the counters of all of them.
func mergeInfo(replies [][]byte) []byte {
	totals, databases := map[string]int{}, map[int][]string{}
	for _, reply := range replies {
		redis.EachInfoLine(textOf(reply), func(name, value string) {
			if db, ok := databaseOf(name); ok {
				databases[db] = append(databases[db], value)
			} else if n, err := strconv.Atoi(value); err == nil && strings.Contains(summedInfo, " "+name+" ") {
				totals[name] += n
			}
		})
	}
	var out strings.Builder
	for line := range strings.Lines(textOf(replies[0])) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), ":")
		counter, human := strings.CutSuffix(name, "_human")
		total, summed := totals[counter]
		switch _, isDatabase := databaseOf(name); {
		case summed && human:
			fmt.Fprintf(&out, "%s:%s\r\n", name, humanBytes(total))
		case summed:
			fmt.Fprintf(&out, "%s:%d\r\n", name, total)
		case name == "# Keyspace":
			out.WriteString(line)
			for _, db := range slices.Sorted(maps.Keys(databases)) {
				fmt.Fprintf(&out, "db%d:%s\r\n", db, sumKeyspace(databases[db]))
			}
		case !isDatabase:
			out.WriteString(line)
		}
	}
	return withText(replies[0], out.String())
}

func databaseOf(field string) (db int, ok bool) {
	number, ok := strings.CutPrefix(field, "db")
	if !ok {
		return 0, false
	}
	db, err := strconv.Atoi(number)
	return db, err == nil
}

// sumKeyspace adds up values such as "keys=3,expires=1,avg_ttl=900". The average is weighted by expires.
func sumKeyspace(values []string) string {
	var fields []string
	totals := map[string]float64{}
	for _, value := range values {
		expires := 0.0
		for field := range strings.SplitSeq(value, ",") {
			name, number, _ := strings.Cut(field, "=")
			n, _ := strconv.ParseFloat(number, 64)
			switch name {
			case "expires":
				expires = n
			case "avg_ttl":
				n *= expires
			}
			totals[name] += n
			if !slices.Contains(fields, name) {
				fields = append(fields, name)
			}
		}
	}
	totals["avg_ttl"] /= max(totals["expires"], 1)
	for i, name := range fields {
		fields[i] = fmt.Sprintf("%s=%.0f", name, totals[name])
	}
	return strings.Join(fields, ",")
}

// humanBytes formats a size as a server does.
func humanBytes(n int) string {
	text, size := strconv.Itoa(n)+"B", float64(n)
	for _, unit := range "KMGTP" {
		if size /= 1024; size >= 1 {
			text = fmt.Sprintf("%.2f%c", size, unit)
		}
	}
	return text
}
