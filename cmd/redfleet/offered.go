package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// offer adds --api to the commands that coordinators serve, and auditing to those that modify a
// fleet.
func offer(root *cobra.Command) {
	for _, v := range rbac.Verbs() {
		cmd := verbNamed(root, v.Name)
		cmd.Flags().String("api", "", "run the command through the coordinator at `ADDRESS`, without direct access to Consul ($REDFLEET_API)")
		here := cmd.RunE
		if !v.Reads {
			here = audited(here)
		}
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if address := apiOf(cmd); address != "" {
				return throughAPI(cmd, address, apiVerb(cmd, v), args)
			}
			return here(cmd, args)
		}
	}
	for _, cmd := range verbNamed(root, "drill").Commands() {
		cmd.RunE = audited(cmd.RunE)
	}
}

func verbNamed(root *cobra.Command, name string) *cobra.Command {
	cmd, _, _ := root.Find(strings.Fields(name)) // TestOffered catches unknown names
	return cmd
}

// offered returns the commands that the API serves.
func offered(root *cobra.Command) (all []api.Verb) {
	for _, v := range rbac.Verbs() {
		all = append(all, apiVerb(verbNamed(root, v.Name), v))
	}
	return all
}

func apiVerb(cmd *cobra.Command, v rbac.Verb) api.Verb {
	out := api.Verb{Verb: v, Summary: cmd.Short, Description: cmd.Long, Params: argsOf(cmd), Documents: documents()[v.Name]}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if local(f) {
			return
		}
		_, help := pflag.UnquoteUsage(f)
		p := api.Param{Name: f.Name, Help: help, Type: "string", List: takesList(f), File: f.Name == "password-file"}
		switch f.Value.Type() {
		case "bool":
			p.Type = "boolean"
		case "int", "intSlice":
			p.Type = "integer"
		}
		out.Params = append(out.Params, p)
	})
	return out
}

// local reports whether f refers to the local host. Through the API, such a flag would expose the
// coordinator's files and binaries.
func local(f *pflag.Flag) bool {
	takes, _ := pflag.UnquoteUsage(f)
	return slices.Contains([]string{"help", "fleet", "consul", "api"}, f.Name) ||
		slices.Contains([]string{"FILE", "PATH", "DIR", "COMMAND"}, takes) && f.Name != "password-file"
}

// argument matches a placeholder in a usage line: GROUP, [GROUP], GROUP..., FILE|PLAN.
var argument = regexp.MustCompile(`(\[?)([A-Z]+)(?:\|[A-Z]+)?(\.\.\.)?`)

func argsOf(cmd *cobra.Command) (params []api.Param) {
	line, _, _ := strings.Cut(cmd.Use, " --")
	for _, m := range argument.FindAllStringSubmatch(line, -1) {
		params = append(params, api.Param{Name: strings.ToLower(m[2]), Help: m[2] + " argument of: " + cmd.Use, Type: "string", Arg: true, File: m[2] == "FILE",
			List: m[3] != "", Required: m[1] == "" && cmd.ValidateArgs(nil) != nil})
	}
	return params
}

// documents maps each command to its JSON output types.
func documents() map[string][]any {
	entry, scaling := []any{operation.Entry{}}, []any{scalingDocument{}}
	return map[string][]any{
		"status": {fleetstatus.Status{}}, "verify": {fleetstatus.Verdict{}}, "events": {eventsDocument{}}, "nodes": {fleetstatus.Nodes{}}, "audit": {audit.Log{}},
		"replay":     {replay.Replay{}, failoversDocument{}},
		"operations": {operation.List{}}, "operations pause": entry, "operations resume": entry, "operations abort": entry,
		"spec show": {fleet.Spec{}}, "spec history": {historyDocument{}}, "spec diff": {difference{}}, "plan": {specdiff.Saved{}},
		"failover": {drill.Switched{}, shardsSwitched{}}, "drain": {drainReport{}}, "undrain": {drainReport{}},
		"node remove": {nodeRemoval{}}, "group remove": {removal.Removal{}}, "group purge": {purged{}},
		"cluster scale": scaling, "cluster rebalance": scaling, "cluster move": scaling, "cluster remove": scaling, "cluster repair": {repairReport{}},
		"credentials rotate": entry, "credentials finish": entry, "credentials revert": entry, "key rotate": entry,
		"adopt": {adopt.Finding{}, adopt.Survey{}, leavingShared{}}, "fleet migrate": {migration{}},
	}
}
