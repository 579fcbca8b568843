package sim

import (
	"context"
	"strconv"
	"time"
)

// write writes new keys until ctx is done. No cell may lose an acknowledged key.
func (o *overlap) write(ctx context.Context) {
	for n := 1; ctx.Err() == nil; n++ {
		pause(ctx, o.random.between(300*time.Millisecond, 700*time.Millisecond, "overlap client", strconv.Itoa(n)))
		o.set(ctx, "o", n)
	}
}

// set writes the nth key with that prefix, and notes it if the write is acknowledged.
func (o *overlap) set(ctx context.Context, prefix string, n int) {
	key := prefix + strconv.Itoa(n)
	if command := "SET " + key + " v"; o.clients.secret() != "" && o.send(ctx, time.Second, n, command)[command] == "OK" {
		o.mu.Lock()
		o.acknowledged = append(o.acknowledged, key)
		o.mu.Unlock()
	}
}

// send routes commands to their master, which it finds through the nth server's node.
func (o *overlap) send(ctx context.Context, limit time.Duration, nth int, commands ...string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	servers := o.servers()
	if len(servers) == 0 {
		return nil
	}
	at := servers[nth%len(servers)]
	if o.schedule.Cluster == 0 {
		var err error
		if at, err = o.clients.queryMaster(ctx, at.Host); err != nil {
			return nil
		}
	}
	return o.clients.route(ctx, at.String(), commands)
}

// lostWrites counts the acknowledged keys that cannot be read.
func (o *overlap) lostWrites(ctx context.Context) (lost int) {
	var commands []string
	o.mu.Lock()
	for _, key := range o.acknowledged {
		commands = append(commands, "GET "+key)
	}
	o.mu.Unlock()
	if len(commands) == 0 {
		o.end(Stuck, "no write was acknowledged")
	}
	answers := o.send(ctx, time.Minute, 0, commands...)
	for _, command := range commands {
		if answers[command] != "v" {
			lost++
		}
	}
	return lost
}
