//go:build e2e

package chaos

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// tagsLimit is how soon after Consul is back its tags must name the right master.
const tagsLimit = 5 * time.Second

// antiEntropy is how long services may be missing from a restored catalog. Consul agents sync
// theirs every one to two minutes.
const antiEntropy = 150 * time.Second

func consulKinds() []kind {
	return []kind{
		{"consul leader gone", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.consulLeader(ctx)
			return r.consulStopped([]*machine.Node{n}, 5*time.Second, nil, harmless), err
		}},
		{"consul gone and master killed", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterUnits(ctx)
			return r.consulStopped(r.Nodes, 5*time.Second, places, crash), err
		}},
		{"consul restored", longOnly, func(_ context.Context, r *run) (*fault, error) {
			return &fault{target: "to when the groups formed", claim: harmless, heal: nothing, hold: 3 * time.Second, within: antiEntropy,
				start: func(ctx context.Context) error { return r.restore(ctx) }}, nil
		}},
	}
}

// consulStopped returns a fault that stops Consul on nodes and kills processes meanwhile.
// Afterwards the tags must be correct within tagsLimit, and the committed epoch unchanged.
func (r *run) consulStopped(nodes []*machine.Node, hold time.Duration, killed []unitRef, claim func(group) history.Claim) *fault {
	f := &fault{target: nodeNames(nodes), hold: hold, claim: claim, touches: touchesOf(killed)}
	if len(killed) > 0 {
		f.target = namesOf(killed)
	}
	for _, n := range nodes {
		f.touches = append(f.touches, history.Touch{Node: n.Name, Unit: consulUnit})
	}
	var epoch uint64
	f.start = func(ctx context.Context) (err error) {
		if epoch, err = r.committed(ctx); err != nil {
			return err
		}
		if err := machinetest.StopConsul(ctx, nodes); err != nil {
			return err
		}
		return signalAll(ctx, killed, "KILL")
	}
	f.heal = func(ctx context.Context) error {
		if err := machinetest.StartConsul(ctx, nodes); err != nil {
			return err
		}
		// Wait for a master first, because Sentinel's second failover attempt comes after
		// tagsLimit.
		for _, g := range r.groups {
			if err := waittest.Poll(ctx, recoveryLimit, func() error { _, err := g.oneMaster(ctx, r.Nodes); return err }); err != nil {
				return fmt.Errorf("group %s: %w", g.name, err)
			}
		}
		back := time.Now()
		if err := waittest.Poll(ctx, tagsLimit, func() error { return r.checkTags(ctx) }); err != nil {
			return fmt.Errorf("%s after Consul is back its tags are not right: %w", tagsLimit, err)
		}
		f.seen = append(f.seen, fmt.Sprintf("tags right %.1f s after Consul had a leader again and each group a master", time.Since(back).Seconds()))
		return nil
	}
	f.after = func(ctx context.Context) []string {
		now, err := r.committed(ctx)
		if err != nil {
			return []string{err.Error()}
		}
		if now != epoch {
			return []string{fmt.Sprintf("the committed epoch was %d and is %d: goals were rewritten", epoch, now)}
		}
		return nil
	}
	return f
}

func (r *run) consulLeader(ctx context.Context) (*machine.Node, error) {
	leader, err := r.Nodes[0].WaitConsulLeader(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range r.Nodes {
		if strings.HasPrefix(leader, n.Address.String()+":") {
			return n, nil
		}
	}
	return nil, fmt.Errorf("Consul's leader %s is no machine of the fleet", leader)
}

// committed returns the epoch of the last committed plan.
func (r *run) committed(ctx context.Context) (uint64, error) {
	text, err := r.Consul(ctx, r.Nodes[0], http.MethodGet, "/v1/kv/"+fleet.KeysOf("e2e").Control(), nil)
	if err != nil {
		return 0, err
	}
	var found []struct{ Value string }
	if err := json.Unmarshal(text, &found); err != nil || len(found) != 1 {
		return 0, fmt.Errorf("the control record: %w: %s", err, text)
	}
	value, err := base64.StdEncoding.DecodeString(found[0].Value)
	if err != nil {
		return 0, err
	}
	var control struct {
		Committed uint64 `json:"committed"`
	}
	if err := json.Unmarshal(value, &control); err != nil || control.Committed == 0 {
		return 0, fmt.Errorf("the control record has no committed epoch: %w: %s", err, value)
	}
	return control.Committed, nil
}

// checkTags describes a service whose passing master tag is not on exactly the agreed master,
// or returns nil.
func (r *run) checkTags(ctx context.Context) error {
	for _, g := range r.groups {
		master, err := g.oneMaster(ctx, r.Nodes)
		if err != nil {
			return fmt.Errorf("group %s: %w", g.name, err)
		}
		tag := "master"
		if g.shard > 0 {
			tag = g.name + "-master"
		}
		text, err := r.Consul(ctx, r.Nodes[0], http.MethodGet, "/v1/health/service/e2e-"+g.inSpec()+"?passing=1&tag="+tag, nil)
		if err != nil {
			return err
		}
		var entries []struct{ Service struct{ Address string } }
		if err := json.Unmarshal(text, &entries); err != nil {
			return err
		}
		if len(entries) != 1 || entries[0].Service.Address != master.Address.String() {
			return fmt.Errorf("group %s: the master is %s (%s), Consul's tag is on %+v", g.name, master.Name, master.Address, entries)
		}
	}
	return nil
}

// takeSnapshot saves Consul's state once the first goals are committed, while the groups are
// forming.
func (r *run) takeSnapshot(ctx context.Context) {
	waittest.NoError(r.t, bringUpLimit, func() (err error) {
		if r.snapshotEpoch, err = r.committed(ctx); err == nil {
			r.snapshot, err = r.Consul(ctx, r.Nodes[0], http.MethodGet, "/v1/snapshot", nil)
		}
		return err
	})
}

// restore restores the Consul snapshot.
func (r *run) restore(ctx context.Context) error {
	_, err := r.Consul(ctx, r.Nodes[0], http.MethodPut, "/v1/snapshot", r.snapshot)
	return err
}
