package redis

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// ObserveRole is a lightweight Observe for proxies. It fills in the replication and server fields,
// Loading and MinReplicas. masterAuth is the password the server presents to others, which is the
// group's newest.
func (s *Server) ObserveRole(ctx context.Context) (in Info, masterAuth string, err error) {
	asks := [][]any{command("INFO", "replication"), command("PING"), command("INFO", "server")}
	if !s.asProxy { // the proxy user lacks CONFIG GET, which reveals the group password
		asks = append(asks, command("CONFIG", "GET", "min-replicas-to-write"), command("CONFIG", "GET", "masterauth"))
	}
	replies, err := s.pipeline(ctx, asks...)
	if err != nil {
		return in, "", err
	}
	section, err := replies[0].Text()
	if err != nil {
		return in, "", s.wrapError("INFO", err)
	}
	in.GoodReplicas = notCounted
	ping := s.wrapError("PING", replies[1].Err())
	in.Loading, in.RefusesReads = errors.Is(ping, ErrLoading), errors.Is(ping, ErrLinkDown)
	server, _ := replies[2].Text() // it fails only together with the first
	EachInfoLine(server+section, in.parseField)
	if s.asProxy {
		if in.GoodReplicas != notCounted { // reported only if replicas are required
			in.MinReplicas = 1
		}
		in.finishParsing()
		return in, "", nil
	}
	in.MinReplicas, _ = strconv.Atoi(directive(replies[3]))
	in.finishParsing()
	if masterAuth = directive(replies[4]); !fleet.ForReplication.Derived(masterAuth) {
		return in, masterAuth, nil
	}
	config, err := s.ConfigGet(ctx, "requirepass") // see ShowLogin
	return in, config["requirepass"], err
}

// ClusterSummary returns the lines of CLUSTER INFO that change when a master fails, recovers or is replaced. Unlike
// Cluster, its cost does not grow with the cluster.
func (s *Server) ClusterSummary(ctx context.Context) (summary string, err error) {
	reply, err := s.do(ctx, "CLUSTER", "INFO")
	EachInfoLine(text(reply), func(key, value string) {
		switch key {
		case "cluster_state", "cluster_slots_pfail", "cluster_slots_fail", "cluster_known_nodes", "cluster_size",
			"cluster_current_epoch", "cluster_my_epoch":
			summary += key + ":" + value + "\n"
		}
	})
	return summary, err
}

// Note returns the note on a server of a synchronous group, or the zero value.
func (s *Server) Note(ctx context.Context) (insync.Note, error) {
	users, err := s.client.ACLUsers(ctx).Result()
	return insync.FindNote(users), s.wrapError("ACL USERS", err)
}

// Busy reports whether err is BUSY: a slow script blocks nearly everything except SCRIPT KILL.
func Busy(err error) bool {
	var reply goredis.Error
	return errors.As(err, &reply) && strings.Contains(": "+reply.Error(), ": BUSY ") // EXECABORT quotes it after a colon
}

// Command is an entry of the COMMAND reply.
type Command struct {
	// Writes and Reads are its flags "write" and "readonly". Some have neither.
	Writes, Reads bool
	// Blocks is its flag "blocking". BlocksInModule is set too if the command is a module's.
	Blocks, BlocksInModule bool
	// Arity is the number of words including the name, or the negated minimum.
	Arity int
	// FirstKey is the index of the first key, or 0 if keyless or variable.
	FirstKey int
	// Container means subcommands have their own entries, such as "object|encoding".
	Container bool
	// RequestPolicy and ResponsePolicy are its tips for a cluster: which servers get it, and how their replies are merged.
	RequestPolicy, ResponsePolicy string
}

// Takes reports whether the command can have this number of words.
func (c Command) Takes(words int) bool { return words == c.Arity || c.Arity < 0 && words >= -c.Arity }

// Commands returns all commands, including those of modules, by lower-case name.
func (s *Server) Commands(ctx context.Context) (map[string]Command, error) {
	reply, err := s.do(ctx, "COMMAND")
	known := map[string]Command{}
	parseCommands(known, reply)
	return known, err
}

func parseCommands(known map[string]Command, reply any) {
	const name, arity, flags, firstKey, tips, subcommands = 0, 1, 2, 3, 7, 9
	list, _ := reply.([]any)
	for _, item := range list {
		entry, _ := item.([]any)
		if len(entry) <= firstKey {
			continue
		}
		words, _ := entry[flags].([]any)
		first, _ := entry[firstKey].(int64)
		count, _ := entry[arity].(int64)
		before, tip := len(known), map[string]string{}
		if len(entry) > subcommands {
			parseCommands(known, entry[subcommands])
			given, _ := entry[tips].([]any)
			for _, one := range given {
				key, value, _ := strings.Cut(text(one), ":")
				tip[key] = value
			}
		}
		known[strings.ToLower(text(entry[name]))] = Command{Writes: slices.Contains(words, "write"), Reads: slices.Contains(words, "readonly"),
			Arity: int(count), FirstKey: int(first), Container: len(known) > before, Blocks: slices.Contains(words, "blocking"),
			BlocksInModule: slices.Contains(words, "module") && slices.Contains(words, "blocking"),
			RequestPolicy:  tip["request_policy"], ResponsePolicy: tip["response_policy"]}
	}
}
