package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/view"
)

func newClusterScale() *cobra.Command {
	var c clusterChange
	var shards, replicas, instances int
	var nodes []string
	cmd := &cobra.Command{
		Use:   "scale GROUP",
		Short: "Give a cluster other shards, replicas or nodes while it serves",
		Long: `Writes the numbers into the fleet's spec, and brings the cluster there; what is not given stays. New instances start and
get in step. Then as few slots move as give each shard the same number, where the shards have changed. Then masters that
are to go hand over by planned failovers, and what is not needed any more is stopped; its folder is kept.

A node runs as many instances as --instances says. Without that each server on it needs a core, and its maxmemory. One that
is asked for while another is under way takes over from that. Write the same numbers into your own spec file, or the next
apply takes them back: "redfleet spec show" prints the spec.`,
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
			doc.needless = fmt.Sprintf("cluster %s has %s with %s each already", g.Name, count(g.Shards, "shard"), count(g.Copies()-1, "replica"))
		}
		return doc, nil
	})
	c.moveFlags(cmd)
	cmd.Flags().IntVar(&shards, "shards", 0, "`N` masters, each with a share of the slots")
	cmd.Flags().IntVar(&replicas, "replicas", 0, "`M` replicas of each master")
	cmd.Flags().IntVar(&instances, "instances", 0, "a node may run `K` instances; 0 is as many as its cores and memory allow")
	cmd.Flags().StringSliceVar(&nodes, "nodes", nil, "all `NODES` that it is to run on, with commas between")
	return cmd
}

func newClusterRemove() *cobra.Command {
	var c clusterChange
	return c.verb(&cobra.Command{
		Use:   "remove GROUP SHARD",
		Short: "Take a shard that owns no slots out of a cluster",
		Long: `Takes one shard out, and writes the smaller number of shards into the fleet's spec. It is refused while the shard owns
slots: "redfleet cluster move" takes them elsewhere. Its instances are stopped and forgotten; their folders are kept.`,
		Example: `  redfleet cluster move shop --slots 4096-8191 --to 1 --wait
  redfleet cluster remove shop 2`,
		Args: args("GROUP", "SHARD"),
	}, func(e *editor, g fleet.GroupSpec, args []string) (scalingDocument, error) {
		number, err := strconv.Atoi(args[1])
		if err != nil {
			return scalingDocument{}, usagef("%q is no shard; give its number, as redfleet status shows it", args[1])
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
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{"the spec would be wrong: " + wrong}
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
			out[len(out)-1].plan = scaling.Plan{Refused: []string{with + " is in it already; name a node that is not"}}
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
