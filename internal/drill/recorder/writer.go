package recorder

import (
	"context"
	"net"
	"sync"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// masterClient is a client that discovers the master. It uses one connection at a time, so each call
// goes to the server dialed last.
type masterClient struct {
	*goredis.Client
	mu   sync.Mutex
	node string // node dialed last, if any
	// In a cluster, Client belongs to cluster, or equals first until the slot map is loaded.
	cluster *goredis.ClusterClient
	first   *goredis.Client
}

func (r *Recorder) newMasterClient() *masterClient {
	if len(r.o.Cluster) > 0 {
		return r.newClusterClient()
	}
	c := &masterClient{}
	sentinels := r.o.Password
	if r.o.OpenSentinels {
		sentinels = ""
	}
	user, password := r.o.As.Login(r.o.Password)
	c.Client = goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: r.o.MasterName, SentinelAddrs: r.o.Sentinels, SentinelPassword: sentinels, Username: user, Password: password,
		DialTimeout: r.o.Limit, ReadTimeout: r.o.Limit, WriteTimeout: r.o.Limit,
		Protocol: 2, DisableIdentity: true, PoolSize: 1, PipelinePoolSize: -1, MaxRetries: -1, DialerRetries: 1,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := r.dial(ctx, network, address)
			if node, is := r.names[address]; is {
				c.mu.Lock()
				c.node = node
				c.mu.Unlock()
			}
			return conn, err
		},
	})
	return c
}

func (c *masterClient) server() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node
}

// write appends sequence numbers until ctx is done.
func (r *Recorder) write(ctx context.Context, w history.Writer) {
	client := r.newMasterClient()
	defer client.close()
	seq := 0
	every(ctx, r.o.WritePause, func() {
		// Ignore cancellation: an interrupted write has no known outcome.
		entry := r.writeOne(context.WithoutCancel(ctx), client, w, seq)
		seq++
		r.mu.Lock()
		defer r.mu.Unlock()
		r.group.Writes = append(r.group.Writes, entry)
		if entry.Acknowledged() {
			r.acknowledged, r.last = r.acknowledged+1, max(r.last, entry.End)
		} else {
			r.failed = append(r.failed, entry.Start)
		}
	})
}

func (r *Recorder) writeOne(ctx context.Context, client *masterClient, w history.Writer, seq int) history.Write {
	r.route(ctx, client)
	entry := history.Write{Writer: w.Name, Seq: seq, Start: r.now()}
	var push *goredis.IntCmd
	var wait *goredis.Cmd
	_, err := client.Pipelined(ctx, func(p goredis.Pipeliner) error {
		push = p.RPush(ctx, r.list(w.Name), seq)
		if r.o.Life > 0 {
			p.Expire(ctx, r.list(w.Name), r.o.Life)
		}
		if w.Wait > 0 { // WAIT covers only writes on the same connection
			wait = p.Do(ctx, "WAIT", w.Wait, r.o.WaitLimit.Milliseconds()/2)
		}
		return nil
	})
	entry.End, entry.Node = r.now(), client.server()
	entry.Class = outcome(push.Err(), push.Val() > 0, err)
	if !entry.Acknowledged() {
		client.failed(ctx)
	}
	if err == nil && wait != nil {
		entry.Waited, _ = wait.Int()
	}
	return entry
}
