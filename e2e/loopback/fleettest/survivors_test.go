//go:build integration || long

package fleettest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestSurvivorsReplaceADeadNode checks that a shard regains its replica without a spare, that the previous spec is
// refused afterwards, and that the node's server does not start when it returns.
func TestSurvivorsReplaceADeadNode(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 6, func(g *fleet.GroupSpec) {
		g.Instances, g.ReplaceAfter, g.ReplaceOntoSurvivors = 2, fleet.Duration(10*time.Second), true
	})
	old, kept := f.state(t).Spec.Spec, fillCluster(t, f, 1000)
	shard := f.Cluster().Shards[0]
	dead := shard.Servers[slices.IndexFunc(shard.Servers, func(i *health.Instance) bool { return i != shard.Master })]
	dir := clusterInstanceDir(f, dead)

	stopAgent(t, f, instanceNode(dead))
	killClusterInstance(t, f, dead)
	config, err := os.ReadFile(filepath.Join(dir, "nodes.conf"))
	errtest.Must(t, err)
	report, _, err := f.Client.Get(t.Context(), f.Keys.Report(dead.Node))
	errtest.Must(t, errors.Join(err, f.Client.DestroySession(t.Context(), report.Session))) // it would expire after minutes
	waittest.NoError(t, 2*servingTimeout, func() error {
		state := f.state(t)
		if slices.Contains(state.Spec.Spec.Groups[0].Nodes, dead.Node) || len(operation.Open(state)) > 0 {
			return fmt.Errorf("pending: %+v, %+v", spare.Status(state, ""), operation.Open(state))
		}
		return nil
	})
	f.WaitServing(servingTimeout)
	kept()
	refused := strings.Join(specdiff.Compare(old, f.state(t), nil).Refused, "; ")
	if !strings.Contains(refused, "would undo an automatic replacement") {
		t.Errorf("the previous spec: %q", refused)
	}

	f.StartAgent(instanceNode(dead), nil)
	var after []byte
	waittest.NoError(t, servingTimeout, func() (err error) {
		if after, err = os.ReadFile(filepath.Join(dir+".removed-1", "nodes.conf")); err != nil {
			return err
		}
		if advice := spare.Advice(f.state(t), ""); len(advice) != 1 || !strings.Contains(advice[0].Text, "cluster scale") {
			return fmt.Errorf("the advice is %+v", advice)
		}
		return nil
	})
	if string(after) != string(config) {
		t.Errorf("the replaced server has started: its nodes.conf was\n%s\nand is\n%s", config, after)
	}
}
