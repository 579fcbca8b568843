package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// keysPerRound is how many keys a client writes to a cluster in each round.
const keysPerRound = 8

// writeToCluster writes new keys until ctx is done, starting each round at a different instance.
func (c *clients) writeToCluster(ctx context.Context) {
	for n := 1; ctx.Err() == nil; n++ {
		interval := c.w.random.between(300*time.Millisecond, 700*time.Millisecond, "client", strconv.Itoa(n))
		if c.w.schedule.unattended() { // these runs are long, and each poll of the ledger visits every write
			interval *= 5
		}
		pause(ctx, interval)
		members := c.w.clusterMembers()
		if c.secret() == "" || len(members) == 0 || c.w.now() > c.w.schedule.end()+writeAfterFaults {
			continue
		}
		var commands []string
		for i := range keysPerRound {
			key := fmt.Sprintf("k%d", n*keysPerRound+i)
			c.w.ledger.begin(key)
			commands = append(commands, "SET "+key+" v")
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		answers := c.route(limited, members[n%len(members)].addr.String(), commands)
		cancel()
		var refusals []string
		for _, command := range commands {
			if c.w.ledger.end(strings.Fields(command)[1], answers[command] == "OK"); answers[command] != "OK" {
				refusals = append(refusals, answers[command])
			}
		}
		c.w.ledger.poll()
		if len(refusals) > 0 {
			c.w.trace("client", "%d: %d writes fail: %s", n, len(refusals), refusals[0])
		}
	}
}

// writeAfterFaults is how long clients keep writing after the last fault.
const writeAfterFaults = 10 * time.Second

// route sends commands, follows MOVED and ASK redirects, and returns the last reply to each.
func (c *clients) route(ctx context.Context, first string, commands []string) map[string]string {
	const mostHops = 4
	answers, next := map[string]string{}, map[string][]string{first: commands}
	for range mostHops {
		now := next
		next = map[string][]string{}
		for _, addr := range slices.Sorted(maps.Keys(now)) {
			replies, err := c.sendCommands(ctx, addr, now[addr]...)
			for i, command := range now[addr] {
				if i >= len(replies) {
					answers[command] = err.Error()
					continue
				}
				answers[command], _ = replies[i].(string)
				switch words := strings.Fields(answers[command]); {
				case len(words) == 3 && words[0] == "ASK":
					next[words[2]] = append(next[words[2]], "ASKING", command)
				case len(words) == 3 && words[0] == "MOVED":
					next[words[2]] = append(next[words[2]], command)
				}
			}
		}
	}
	return answers
}
