// This program is written against version 0.3.0. It uses the fields and methods that 0.4.0 lacks, all of them members
// of internal types. apicheck compiles it against 0.3.0 and the working tree; it is not meant to be run.
package main

import (
	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

func main() {
	state := assesstest.FreshCluster(3, 3, 1)

	var preview admin.ApplyPreview
	println(preview.Plan.ByHand(state)[0].Name)
	println(preview.Plan.CertificateLines("main")[0].Key, preview.Plan.ReplaceAfterLines("main")[0].Key)

	var group admin.LiveGroup
	println(group.Record.Roster.Any(), group.Record.Cluster.Shards[0].Seats[0].Node)
	println(state.Requests["id"].Canary.Worse.IsZero())
	println(elect.Machines(state, state.Spec.Spec.Groups[0])[0].Room + 1)

	node := state.Reports["n1"]
	println(node.Said+1, node.Report.Beside[0].Version)
	instance := node.Report.Instances[0]
	println(instance.ByHand[0].Name, instance.Users.ByHand[0]+"", instance.Users.Judged+1)
	println(instance.Redis.Vitals.Used, !instance.Sentinel.Replicas[0].SaysMaster)

	var site admin.SiteStatus
	println(site.Promote.Says + site.Demote.Says)
	var step converge.Step
	println(step.Site.Heirs[0].Node)
	var cluster converge.Cluster
	println(cluster.Down.Unwritten.Seconds())
	var seen observe.Seen
	println(!seen.Sentinel.Master.SaysMaster)
	var finding drill.Finding
	println(finding.Target.Kind == drill.Options{}.Kind, finding.Target.Kind.OnNode())

	var target apply.Target
	info, password, err := target.Redis.Standing(nil)
	println(info.Role, password+err.Error())

	var certificates proxytest.Certificates
	println(certificates.Trust().Validate(nil, 0, state.Now).Says + "")
}
