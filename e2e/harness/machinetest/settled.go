package machinetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// WaitSettled waits until the group is healthy, all sentinels agree on the master and none is failing
// over. It returns the master.
//
// The leader of a failover finishes last, up to failover_timeout later. On Redis 7.0.15, if the new
// master fails before then and another sentinel leads the next failover, the first adopts the new
// epoch with the old address and disagrees with its peers permanently.
//
// Settled queries only servers and sentinels, so that it works while Consul or the agents are down.
func (f *Fleet) WaitSettled(ctx context.Context, t testing.TB, password string) *machine.Node {
	t.Helper()
	var master *machine.Node
	waittest.NoError(t, ServingLimit, func() (err error) {
		master, err = f.settled(ctx, password)
		return err
	})
	return master
}

func (f *Fleet) settled(ctx context.Context, password string) (*machine.Node, error) {
	if err := f.checkReplication(ctx, password); err != nil {
		return nil, err
	}
	var master *machine.Node
	for _, n := range f.Nodes {
		role, _, err := f.role(ctx, n, password)
		if err == nil && role[0] == "master" {
			master = n
		}
	}
	if master == nil {
		return nil, errors.New("the master has gone again")
	}
	for _, n := range f.coordinators() {
		named, err := f.sentinelMaster(ctx, n, password)
		if err != nil || named != master.Address.String() {
			return nil, errors.Join(fmt.Errorf("the sentinel of %s names %s as the master, which is %s", n.Name, named, master.Address), err)
		}
	}
	return master, nil
}

// sentinelMaster returns the master's IP according to the node's sentinel, or "failing over".
func (f *Fleet) sentinelMaster(ctx context.Context, n *machine.Node, password string) (string, error) {
	s := goredis.NewSentinelClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, SentinelPort), Password: password,
		Dialer: f.Lab.Dial, DialTimeout: time.Second, MaxRetries: -1})
	defer func() { _ = s.Close() }()
	master, err := s.Master(ctx, GroupName).Result()
	if err != nil {
		return "", err
	}
	if strings.Contains(master["flags"], "failover_in_progress") {
		return "failing over", nil
	}
	return master["ip"], nil
}
