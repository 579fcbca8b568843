package rdb_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// fillScript runs a statement for each i from 1 to ARGV[1]. v returns a value that compresses poorly.
const fillScript = `local k, r = KEYS[1], redis.call
local function v(i, n) local s = '' while #s < n do s = s .. redis.sha1hex(i .. s) end return 'v' .. s:sub(2, n) end
for i = 1, tonumber(ARGV[1]) do %s end`

// sample is a key that a statement fills, once for each of the counts.
type sample struct {
	statement string
	counts    []int
	// needs is a command that not every engine has.
	needs string
}

func samples() (all []sample) {
	one, sizes := []int{1}, []int{1, 10, 100, 450, 520, 700, 3400}
	for _, value := range []string{"7", "123456", "'1798955173545'", "'007'", "v(i, 5)", "v(i, 20)", "v(i, 44)", "v(i, 100)", "v(i, 1100)",
		"string.rep('x', 70000)", "string.rep('x', 6 * 2^20)"} {
		all = append(all, sample{"r('SET', k, " + value + ")", one, ""}, sample{"r('SET', k, " + value + ", 'EX', 9999)", one, ""})
	}
	for _, value := range []string{"i", "v(i, 10)", "v(i, 20)", "v(i, 70)"} {
		all = append(all, sample{"r('RPUSH', k, " + value + ")", sizes, ""}, sample{"r('SADD', k, " + value + ")", sizes, ""},
			sample{"r('ZADD', k, i, " + value + ")", sizes, ""}, sample{"r('HSET', k, 'field' .. i, " + value + ")", sizes, ""},
			sample{"r('XADD', k, 1700000000000 + 7 * i .. '-0', 'f', " + value + ")", sizes, ""},
			sample{"r('ARSET', k, i, " + value + ")", []int{1, 450, 3400}, "ARSET"})
	}
	const read = "; if i == 1 then r('XGROUP', 'CREATE', k, 'g', 0) end r('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', k, '>')"
	return append(all,
		sample{"r('RPUSH', k, string.rep('x', 10000))", []int{1, 600}, ""},
		sample{"r('PFADD', k, i)", []int{3400}, ""},
		sample{"r('XADD', k, 1700000000000 + 7 * i .. '-0', 'f', 1)" + read, sizes, ""},
		sample{"r('XADD', k, '1700000000000-' .. i, 'f', 1)" + read, sizes, ""},
		sample{"r('XADD', k, i .. '-1', 'f', v(i, 70))" + read + "; r('XNACK', k, 'g', 'FAIL', 'IDS', 1, '1-1')", []int{100}, "XNACK"},
		sample{"r('XADD', k, 'IDMP', 'producer', 'id' .. i, '*', 'f', v(i, 1100))", []int{50}, "XCFGSET"},
		sample{"r('ARINSERT', k, 1.5, 'abc', v(i, 70))", []int{100}, "ARSET"},
		sample{"r('HSET', k, i, v(i, 10)); r('HEXPIRE', k, 9999, 'FIELDS', 1, i)", sizes[1:], "HEXPIRE"},
		sample{"r('HSET', k, i, v(i, 70)); r('HEXPIRE', k, 9999, 'FIELDS', 1, 1)", sizes[1:], "HEXPIRE"})
}

// compareWithServer fills a server, and compares the estimate for each key in its snapshot with MEMORY USAGE.
func compareWithServer(t *testing.T, samples []sample, compressDepth int, config ...string) {
	t.Helper()
	dir := t.TempDir()
	server, _ := redistest.Serve(t, dir, "", append(config, fmt.Sprint("list-compress-depth ", compressDepth))...)
	engine := fleet.EngineReport{Name: fleet.EngineRedis, Version: server.Info("redis_version")}
	if version := server.Info("valkey_version"); version != "" {
		engine = fleet.EngineReport{Name: fleet.EngineValkey, Version: version}
	}
	filled := map[string]string{}
	for _, s := range samples {
		if s.needs != "" && server.Do("COMMAND", "INFO", s.needs).([]any)[0] == nil {
			continue
		}
		for _, count := range s.counts {
			name := fmt.Sprintf("key:%0*d", 3+len(filled)%37, len(filled))
			filled[name] = fmt.Sprintf("%d × %s", count, s.statement)
			server.Do("EVAL", fmt.Sprintf(fillScript, s.statement)+" return 1", 1, name, count)
		}
	}
	server.Do("SAVE")
	file, err := os.Open(filepath.Join(dir, "dump.rdb"))
	errtest.Must(t, err)
	defer file.Close()
	var worst float64
	errtest.Must(t, rdb.Measure(file, engine, compressDepth, func(u rdb.Usage) {
		want := server.Do("MEMORY", "USAGE", u.Name, "SAMPLES", 0).(int64)
		off := math.Abs(float64(u.Bytes)/float64(want) - 1)
		if worst = max(worst, off); off > 0.15 {
			t.Errorf("%s (name of %d): %d bytes, but MEMORY USAGE is %d", filled[u.Name], len(u.Name), u.Bytes, want)
		}
		if kind, ttl := server.Do("TYPE", u.Name), server.Do("TTL", u.Name).(int64); u.Type != kind || u.Expires != (ttl > 0) {
			t.Errorf("%s: got %+v, but it is a %s with TTL %d", filled[u.Name], u, kind, ttl)
		}
		delete(filled, u.Name)
	}))
	if t.Logf("%s: the largest error is %.1f%%", engine, 100*worst); len(filled) > 0 {
		t.Errorf("keys are missing: %v", filled)
	}
}

// TestMeasureMatchesMemoryUsage covers each type and encoding. Tables of 450 or 520 elements are being rehashed.
//
//suite:engines
func TestMeasureMatchesMemoryUsage(t *testing.T) {
	t.Parallel()
	compareWithServer(t, samples(), 0, "maxmemory-policy allkeys-lfu")
	compareWithServer(t, []sample{{"r('RPUSH', k, string.rep('x', 60) .. v(i, 20))", []int{10, 3400}, ""}}, 1, "rdbchecksum no")
}

func measured(body string) (keys []string, err error) {
	err = rdb.Measure(strings.NewReader(sealed(body)), fleet.EngineReport{Name: fleet.EngineRedis, Version: "8.8.0"}, 0, func(u rdb.Usage) {
		keys = append(keys, fmt.Sprint(u.DB, " ", u.Name, " ", u.Type, " ", u.Expires))
	})
	return keys, err
}

func TestMeasureRareRecords(t *testing.T) {
	long := "\x00\x80" + string(binary.BigEndian.AppendUint32(nil, 5<<20)) + strings.Repeat("n", 5<<20) + "\x01v"
	module, metadata := "\x07\x01m"+typeID+number+word+floats+"\x00", "\xfc12345678\xf3\x01meta"+word+"\x00\x00\x01k\x01v"
	keys, err := measured(long + "\xf7" + typeID + word + "\x00" + module + metadata + oldRecords)
	const want = "0 (a name of 5242880 bytes) string false, 0 m module false, 0 k string true, 3 -1 string true, 3 z zset false"
	if got := strings.Join(keys, ", "); err != nil || got != want {
		t.Errorf("got %.200s, %v", got, err)
	}
	for _, unknown := range []string{"\x1d\x01k\x01v", "\x17\x01k\x01v", "\xf0", "\x1c\x01k\x01\x00\x00\x09"} {
		if keys, err := measured(unknown); !errors.Is(err, rdb.ErrType) || len(keys) > 0 {
			t.Errorf("%q: got %v, %v", unknown, keys, err)
		}
	}
}
