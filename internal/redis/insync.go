package redis

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// InSync reads the state and the note of a server in a synchronous group, in one round trip.
func (s *Server) InSync(ctx context.Context) (insync.Server, error) {
	commands := [][]any{
		command("CONFIG", "GET", "appendonly"), // first, so that INFO shows the rewrite that turning it on starts
		command("INFO", "server", "persistence", "stats", "replication"),
		command("ACL", "USERS"),
		command("CONFIG", "GET", "appendfsync"),
		command("CONFIG", "GET", "no-appendfsync-on-rewrite"),
	}
	replies, err := s.pipelineAll(ctx, "INFO", commands)
	if closedByPeer(err) { // a demotion closes all connections
		replies, err = s.pipelineAll(ctx, "INFO", commands)
	}
	if err != nil {
		return insync.Server{}, err
	}
	info, _ := replies[1].Text()
	users, _ := replies[2].StringSlice()
	server := ParseInSync(info)
	server.Fsyncs = server.Fsyncs && directive(replies[3]) == "always" && directive(replies[4]) == "no"
	server.AOFOff = directive(replies[0]) == "no"
	if note := s.notes.Find(users); note.RunID == server.RunID {
		server.Note = note
	}
	return server, nil
}

// ParseInSync reads a reply to INFO. For insync.Confirmed, the stats and replication sections are enough.
func ParseInSync(info string) insync.Server {
	var in Info
	var rewrites int64
	scheduled := false
	EachInfoLine(info, func(key, value string) {
		switch in.parseField(key, value); key {
		case "aof_rewrites":
			rewrites = number(value)
		case "aof_rewrite_scheduled":
			scheduled = value == "1"
		}
	})
	in.finishParsing()
	s := insync.Server{
		RunID: in.RunID, Master: in.Role == fleet.RoleMaster, Follows: in.Master, LinkUp: in.LinkUp, Syncing: in.SyncInProgress,
		Loading: in.Loading, Ending: in.Ending, ReplID: in.ReplID, Offset: in.Offset, Priority: in.ReplicaPriority,
		FullSyncs: in.FullSyncs, Acknowledged: map[fleet.Addr]int64{}, Fsyncs: in.AOF && in.AOFOK,
	}
	switch {
	case scheduled, in.AOFRewrite && rewrites == 0: // CONFIG RESETSTAT resets the counter
		s.Rewrite = -1
	case in.AOFRewrite:
		s.Rewrite = rewrites
	}
	if in.Version != "" {
		s.Engine = insync.EngineOf(in.Engine, in.Version)
	}
	for _, r := range in.Replicas {
		if r.State == Online { // the link from before a power failure can still be listed
			s.Acknowledged[r.Addr] = max(s.Acknowledged[r.Addr], r.Offset)
		}
	}
	return s
}

// SetNote replaces the server's note, or deletes it if note is nil. It needs the default user. Redis 7 refuses transactions
// at maxmemory, so the commands only share a packet. A reader in between finds the old note or the new one, never none.
func (s *Server) SetNote(ctx context.Context, note *insync.Note) error {
	users, err := s.client.ACLUsers(ctx).Result()
	if err != nil {
		return s.wrapError("ACL USERS", err)
	}
	var commands [][]any
	if note != nil {
		commands = append(commands, command("ACL", "SETUSER", note.User()))
	}
	var outdated []any
	for _, user := range users {
		if insync.IsNote(user) && (note == nil || user != note.User()) {
			outdated = append(outdated, user)
		}
	}
	if len(outdated) > 0 {
		commands = append(commands, append(command("ACL", "DELUSER"), outdated...))
	}
	_, err = s.pipelineAll(ctx, "ACL SETUSER", commands)
	return err
}

// PromoteProcess makes the server a master if it still has this run ID. It uses a single connection, so the command cannot
// reach a process that has started since, perhaps without its data.
func (s *Server) PromoteProcess(ctx context.Context, runID string) error {
	conn := s.client.Conn()
	defer func() { _ = conn.Close() }()
	info, err := conn.Info(ctx, "server").Result()
	if err != nil {
		return s.wrapError("INFO", err)
	}
	if ParseInSync(info).RunID != runID {
		return fmt.Errorf("the server at %s has restarted", s.addr)
	}
	return s.wrapError("REPLICAOF", conn.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
}

// DisabledCommand is what a passive sentinel sends in place of RoleCommands. No server knows it, so the server discards the
// whole transaction, which would also disconnect its clients.
const DisabledCommand = "redfleet-agents-assign-roles"

// RoleCommands returns the names under which sentinels look up the commands that change a server's role.
func RoleCommands() []string { return []string{"SLAVEOF", "REPLICAOF", "FAILOVER"} }

// SetPassive takes away or restores the sentinel's ability to change roles. It persists in sentinel.conf.
func (s *SentinelClient) SetPassive(ctx context.Context, master string, passive bool) error {
	args := command("SENTINEL", "SET", master)
	for _, name := range RoleCommands() {
		to := name
		if passive {
			to = DisabledCommand
		}
		args = append(args, "rename-command", name, to)
	}
	_, err := s.do(ctx, args...)
	return err
}
