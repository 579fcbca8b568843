package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newClusterScale() *cobra.Command {
	var c clusterChange
	var shards, replicas, instances int
	var nodes []string
	cmd := &cobra.Command{
		Use:   "scale GROUP",
		Short: "Change the shards, replicas or nodes of a running cluster",
		Long: `Updates the spec and scales the cluster to match. Values that you omit stay the same. First, new instances start and
sync. If the number of shards changed, resharding then moves the fewest slots that give each shard an equal number.
Finally, departing masters are switched over and unneeded instances are stopped. Their directories are kept.

--instances sets how many instances a node may run. Without it, each server needs one core and its maxmemory. A new
scaling operation replaces one that is in progress. Update your spec file too, or the next apply reverts the change;
"redfleet spec show" prints the current spec.`,
		Example: `  redfleet cluster scale shop --shards 6 --dry-run
  redfleet cluster scale shop --shards 4 --replicas 2 --wait
  redfleet cluster scale shop --shards 4 --nodes n1,n2,n3,n4 --keys-per-second 20000`,
		Args: args("GROUP"),
	}
	c.verb(cmd, func(e *editor, g fleet.GroupSpec, _ []string) (scalingDocument, error) {
		want, given := g, cmd.Flags().Changed
		if given("shards") {
			want.Shards = shards
		}
		if given("replicas") {
			want.Replicas = &replicas
		}
		if given("instances") {
			want.Instances = instances
		}
		if given("nodes") {
			want.Nodes = strings.Fields(strings.Join(nodes, " "))
		}
		doc := scaled(e.now, want)
		underWay := slices.ContainsFunc(operation.Open(e.now), func(r fleet.Request) bool { return r.Kind == fleet.RequestScale && r.Groups[0] == g.Name })
		if len(doc.Refused) == 0 && !doc.Changes() && !underWay && g.SameSize(want) && e.now.Groups[g.Name].Cluster.Into(g).SameSize(want) {
			doc.needless = fmt.Sprintf("cluster %s already has %s with %s each", g.Name, count(g.Shards, "shard"), count(g.Copies()-1, "replica"))
		}
		return doc, nil
	})
	c.moveFlags(cmd)
	cmd.Flags().IntVar(&shards, "shards", 0, "scale to a total of `N` shards")
	cmd.Flags().IntVar(&replicas, "replicas", 0, "run `M` replicas per master")
	cmd.Flags().IntVar(&instances, "instances", 0, "allow `K` instances per node; 0 means as many as its cores and memory allow")
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil, "comma-separated list of all `NODES` to run on")
	return cmd
}

func newClusterRemove() *cobra.Command {
	var c clusterChange
	return c.verb(&cobra.Command{
		Use:   "remove GROUP SHARD",
		Short: "Remove a shard that owns no slots",
		Long: `Removes one shard and lowers the number of shards in the spec. A shard that owns slots is refused; move them first with
"redfleet cluster move". Its instances are stopped and removed from the cluster. Their directories are kept.`,
		Example: `  redfleet cluster move shop --slots 4096-8191 --to 1 --wait
  redfleet cluster remove shop 2`,
		Args: args("GROUP", "SHARD"),
	}, func(e *editor, g fleet.GroupSpec, args []string) (scalingDocument, error) {
		number, err := strconv.Atoi(args[1])
		if err != nil {
			return scalingDocument{}, usagef("%q is not a shard number; redfleet status lists the shards", args[1])
		}
		if l := e.now.Groups[g.Name].Cluster; l != nil {
			if s, _ := l.Shard(number); !s.Leaves {
				g.Shards = l.Into(g).Shards - 1
			}
		}
		return scaled(e.now, g, number), nil
	})
}

// scaled returns the plan and updated spec for resizing a cluster to want.
func scaled(now fleet.World, want fleet.GroupSpec, leave ...int) scalingDocument {
	rec := withSize(*now.Spec, want)
	doc := scalingDocument{Plan: scaling.Scale(now, want, leave...), spec: &rec, request: clusterRequest("", fleet.RequestScale, want.Name)}
	doc.request.Cluster.Shards = leave
	if wrong := operation.NewlyWrong(now.Spec.Spec.WithDefaults(), rec.Spec.WithDefaults()); wrong != "" && len(doc.Refused) == 0 {
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{"the spec would be invalid: " + wrong}
	}
	return doc
}

func withSize(rec fleet.SpecRecord, want fleet.GroupSpec) fleet.SpecRecord {
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for i, g := range rec.Spec.Groups {
		if g.Name == want.Name {
			rec.Spec.Groups[i] = g.WithSizeOf(want)
		}
	}
	return rec
}

// resized lists clusters with their target sizes.
type resized []struct {
	want fleet.GroupSpec
	plan scaling.Plan
}

// clustersWithout plans to remove node from its clusters, replacing it if with is set. A new host
// with the same name needs no plan, because its instances resume their places.
func clustersWithout(now fleet.World, node, with string) (out resized) {
	if now.Spec == nil || node == with {
		return nil
	}
	for _, g := range now.Spec.Spec.WithDefaults().Groups {
		at := slices.Index(g.Nodes, node)
		if g.Topology != fleet.Cluster || at < 0 {
			continue
		}
		twice := slices.Contains(g.Nodes, with)
		if g.Nodes = slices.Replace(slices.Clone(g.Nodes), at, at+1, with); with == "" || twice {
			g.Nodes = slices.Delete(g.Nodes, at, at+1)
		}
		out = append(out, resized{{g, scaled(now, g).Plan}}...)
		if twice {
			out[len(out)-1].plan = scaling.Plan{Refused: []string{with + " is already a member; choose another node"}}
		}
	}
	return out
}

func (r resized) plans() (out []scaling.Plan) {
	for _, c := range r {
		out = append(out, c.plan)
	}
	return out
}

func (r resized) show(w io.Writer) (err error) {
	for _, c := range r {
		err = errors.Join(err, view.Scaling(w, c.plan, nil, style(w)))
	}
	return err
}

func (r resized) refused() (out []string) {
	for _, c := range r {
		for _, why := range c.plan.Refused {
			out = append(out, "cluster "+c.want.Name+": "+why)
		}
	}
	return out
}
