package main

import (
	"context"
	"math/rand/v2"

	goredis "github.com/redis/go-redis/v9"
)

// defaultShapeGB is the --gb at which the shapes have their counts.
const defaultShapeGB = 0.2

// shape is a kind of data set.
type shape struct {
	name string
	// script writes item i, of count. It can call noise(i, n) for n bytes that do not compress.
	script string
	count  int
}

func shapes() []shape {
	return []shape{
		{"small", `redis.call("SET", "k:" .. i, redis.sha1hex(i), "EX", 86400 + i % 86400)`, 1_000_000},
		{"hashes", `local fields = {}
			for f = 1, 40 do fields[2*f-1], fields[2*f] = "field" .. f, noise(i * 40 + f, 16) end
			redis.call("HSET", "k:" .. i, unpack(fields))`, 100_000},
		{"collections", `local element = "element:" .. i
			redis.call("SADD", "k:1", element)
			redis.call("HSET", "k:2", element, i)
			redis.call("ZADD", "k:3", i % 1000, element)
			redis.call("RPUSH", "k:4", element)`, 500_000},
		{"30kb", `redis.call("SET", "k:" .. i, noise(i, 30000))`, 6000},
		{"100kb", `redis.call("SET", "k:" .. i, noise(i, 100000))`, 2000},
		// Text that compresses, in several databases.
		{"documents", `local line = '{"id":' .. i .. ',"etag":"' .. redis.sha1hex(i) .. '","state":"open"},'
			redis.call("SELECT", i % 4)
			redis.call("SET", "k:" .. i, line:rep(10 + i % 80))`, 50_000},
		// Values whose encoding differs from server to server.
		{"mixed", `local key = "k:" .. i
			for n = 1, 200 do
				if i % 3 == 0 then redis.call("SADD", key, noise(i + n, 12))
				elseif i % 3 == 1 then redis.call("ZADD", key, n / 7, noise(i + n, 12))
				else redis.call("XADD", key, n .. "-1", "event", noise(i + n, 40)) end
			end
			if i % 3 == 2 then
				redis.call("XGROUP", "CREATE", key, "readers", 0)
				redis.call("XREADGROUP", "GROUP", "readers", "first", "COUNT", 10, "STREAMS", key, ">")
			end`, 6000},
	}
}

// fill writes the shape's items to a server.
func (s shape) fill(ctx context.Context, c *goredis.Client) error {
	const steps = 20
	random := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // it never fails
	script := `local function noise(i, n) local at = i * 7919 % (#ARGV[3] - n) return ARGV[3]:sub(at + 1, at + n) end
		for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do ` + s.script + ` end return 0`
	for step := range steps {
		if err := c.Eval(ctx, script, nil, step*s.count/steps+1, (step+1)*s.count/steps, random).Err(); err != nil {
			return err
		}
	}
	return nil
}
