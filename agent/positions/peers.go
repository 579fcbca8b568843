package positions

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// queryTimeout bounds one exchange with all peers.
const queryTimeout = 400 * time.Millisecond

// Board is a server or sentinel on which agents leave their answers.
type Board interface {
	ExchangeNotes(ctx context.Context, prefix, note string, read bool) ([]string, error)
	Close() error
}

// boards holds a tracker's connections to the boards of a group.
type boards struct {
	members []fleet.Member
	clients []Board // for each member
}

func connectBoards(via redis.Network, g *fleet.InstanceGoal, password secret.Password) (b boards) {
	for _, m := range g.Voters() {
		b.members = append(b.members, m)
		b.clients = append(b.clients, via.Sentinel(m.Addr, g.SentinelPassword(password.Reveal())))
	}
	if g.Cluster != nil {
		for _, m := range g.Servers {
			b.members = append(b.members, m)
			b.clients = append(b.clients, via.Server(m.Addr, password.Reveal()))
		}
	}
	return b
}

// exchange leaves own on every board, and reads the other answers into r if read is set.
func (b boards) exchange(ctx context.Context, r *Replies, own newest.Answer, read bool) {
	note, _ := json.Marshal(own) // cannot fail
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, board := range b.clients {
		wg.Go(func() { r.exchange(ctx, b.members[i].Node, board, string(note), read) })
	}
	wg.Wait()
}

// Replies collects the answers on a group's boards. It is safe for concurrent use.
type Replies struct {
	local *Local

	mu sync.Mutex
	// latest has the latest answer of each node, and responded lists the nodes whose boards responded.
	latest    map[string]newest.Answer
	responded []string
}

// Replies returns an empty collection.
func (l *Local) Replies() *Replies { return &Replies{local: l, latest: map[string]newest.Answer{}} }

// Read adds the answers on the board of a node.
func (r *Replies) Read(ctx context.Context, node string, board Board) {
	r.exchange(ctx, node, board, "", true)
}

func (r *Replies) exchange(ctx context.Context, node string, board Board, note string, read bool) {
	found, err := board.ExchangeNotes(ctx, "redfleet-position/"+r.local.record.Key+"/", note, read)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.responded = append(r.responded, node)
	}
	for _, text := range found {
		var a newest.Answer
		if json.Unmarshal([]byte(text), &a) == nil && a.Sent >= r.latest[a.Node].Sent {
			r.latest[a.Node] = a
		}
	}
}

// Own returns the answer of the node's own agent, if it is running. Call it, and Copies, after the last Read.
func (r *Replies) Own() (newest.Answer, bool) {
	a, found := r.latest[r.local.node]
	return a, found
}

// others returns the answers of the other voters.
func (r *Replies) others() (answers []newest.Answer) {
	for _, node := range r.local.voters() {
		if a, found := r.latest[node]; found && node != r.local.node {
			answers = append(answers, a)
		}
	}
	return answers
}

// voters returns the sorted nodes that have a server or sentinel of the group.
func (l *Local) voters() []string { return nodesOf(slices.Concat(l.goal.Servers, l.goal.Voters())) }

func nodesOf(members []fleet.Member) []string {
	nodes := fleet.NodesOf(members)
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Copies combines the node's own answer with those of its peers, and with what their servers report.
func (r *Replies) Copies(own newest.Answer, servers []fence.ServerView) fence.Copies {
	l := r.local
	if seed := l.goal.Seed; seed != nil && !seed.Fresh { // the elected node can fail before any agent has seen its data
		own.Remembers = append(slices.Clone(own.Remembers), newest.Elected(fleet.NodeAt(l.goal.Servers, seed.Master)))
	}
	c := fence.Copies{Node: l.node, Members: l.goal.Servers, Case: newest.Case{
		Voters: l.voters(), Servers: nodesOf(l.goal.Servers), Answers: append([]newest.Answer{own}, r.others()...),
	}}
	return c.WithServers(servers, r.responded, l.memory.Upgraded)
}
