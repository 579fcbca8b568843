package redis

import (
	"context"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// noteLifetime is how long a note counts after its connection's last command.
const noteLifetime = 2 * time.Second

// ExchangeNotes leaves a note on the instance, unless it is empty, and if read is set returns those of other agents. A note
// is the name of a connection after prefix, so it cannot contain spaces, needs no port of its own, and disappears with
// its agent. Notes of applications' users are ignored.
func (c conn) ExchangeNotes(ctx context.Context, prefix, note string, read bool) ([]string, error) {
	var commands [][]any
	if note != "" {
		commands = append(commands, command("CLIENT", "SETNAME", prefix+note))
	}
	if read {
		commands = append(commands, command("CLIENT", "LIST", "TYPE", "normal"))
	}
	replies, err := c.pipelineAll(ctx, "CLIENT", commands)
	if err != nil || !read {
		return nil, err
	}
	list, _ := replies[len(replies)-1].Text()
	var notes []string
	for line := range strings.Lines(list) {
		if !strings.Contains(line, " name="+prefix) {
			continue
		}
		client := clientFields(line)
		if user := client["user"]; (user == "default" || user == string(fleet.ForRedfleet)) && seconds(client["idle"]) <= noteLifetime {
			notes = append(notes, strings.TrimPrefix(client["name"], prefix))
		}
	}
	return notes, nil
}

// Progress is a cheaper Observe that reads only the run ID, and the replication, persistence and keyspace sections.
func (s *Server) Progress(ctx context.Context) (Info, error) {
	all := observeCommands()
	commands := [][]any{all[infoServer], all[infoPersistence], all[infoReplication], all[infoKeyspace]}
	replies, err := s.pipelineAll(ctx, "INFO", commands)
	if closedByPeer(err) {
		replies, err = s.pipelineAll(ctx, "INFO", commands)
	}
	var in Info
	for _, r := range replies {
		section, _ := r.Text()
		EachInfoLine(section, in.parseField)
	}
	in.finishParsing()
	return in, err
}

// StoredAnswer returns the value of newest.StoredIn if in shows a replica that has not synced since it started, or "".
func (s *Server) StoredAnswer(ctx context.Context, in *Info) string {
	if in.Role != fleet.RoleReplica || in.LinkDownFor >= 0 {
		return ""
	}
	values, _ := s.ConfigGet(ctx, newest.StoredIn) // without it, the replica cannot be compared
	return values[newest.StoredIn]
}

// ResetLinkDowntime makes a disconnected replica report that it has never been linked, so that Sentinel no longer rejects
// it as too old. Both commands arrive in one packet, so no client sees a master. Its next sync is a full one.
func (s *Server) ResetLinkDowntime(ctx context.Context, master fleet.Addr) error {
	_, err := s.pipelineAll(ctx, "REPLICAOF", [][]any{command("REPLICAOF", "NO", "ONE"), command("REPLICAOF", master.Host, master.Port)})
	return err
}
