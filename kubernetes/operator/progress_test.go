package operator

import (
	"errors"
	"fmt"
	"os"
	"testing"

	lua "github.com/yuin/gopher-lua"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	kstatus "sigs.k8s.io/cli-utils/pkg/kstatus/status"
	"sigs.k8s.io/yaml"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

func luaValue(state *lua.LState, value any) lua.LValue {
	table := state.NewTable()
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			table.RawSetString(name, luaValue(state, field))
		}
	case []any:
		for _, item := range value {
			table.Append(luaValue(state, item))
		}
	case int64:
		return lua.LNumber(value)
	case bool:
		return lua.LBool(value)
	default:
		return lua.LString(fmt.Sprint(value))
	}
	return table
}

// argoHealth runs the shipped check as Argo CD does: with its interpreter, and without the standard libraries.
func argoHealth(t *testing.T, object map[string]any) string {
	var patch corev1.ConfigMap
	errtest.Must(t, yaml.UnmarshalStrict(errtest.Value(os.ReadFile("../argocd/health.yaml")), &patch))
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	lua.OpenBase(state)
	state.SetGlobal("obj", luaValue(state, object))
	errtest.Must(t, state.DoString(patch.Data["resource.customizations.health.redfleet.io_RedisGroup"]))
	return state.GetField(state.Get(-1), "status").String()
}

func TestWhatDeploymentToolsSee(t *testing.T) {
	open := func(ops ...fleet.Operation) func(*pass) {
		return func(p *pass) {
			p.state.Operations = map[string]fleet.Operation{}
			for i, op := range ops {
				op.ID, op.Kind = fmt.Sprint(i), fleet.OperationRollout
				p.state.Operations[op.ID] = op
			}
		}
	}
	halted, running := fleet.Operation{Phase: fleet.OperationRunning, Halted: true}, fleet.Operation{Phase: fleet.OperationRunning}
	hibernate := func(health string) func(*pass) {
		return func(p *pass) { p.g.Spec.Hibernate, p.g.Status.Health = true, health }
	}
	for name, c := range map[string]struct {
		edit    func(*pass)
		failure error
		// unmet lists the conditions that are false.
		unmet []string
		want  string
	}{
		"settled":             {want: "Current Healthy"},
		"no status yet":       {edit: func(p *pass) { p.g.Status.ObservedGeneration = -1 }, want: "InProgress Progressing"},
		"an unseen edit":      {edit: func(p *pass) { p.g.Generation++ }, want: "InProgress Progressing"},
		"a pod is stuck":      {edit: func(p *pass) { p.waitFor("a pod") }, want: "InProgress Progressing"},
		"a rollout":           {edit: open(running), want: "InProgress Progressing"},
		"a halted rollout":    {edit: open(halted), want: "Failed Degraded"},
		"its correction":      {edit: open(halted, running), want: "InProgress Progressing"},
		"a grace period":      {edit: open(fleet.Operation{Phase: fleet.OperationGrace}), want: "Current Healthy"},
		"a failed backup":     {edit: func(p *pass) { p.background = []string{"failed"} }, want: "Current Healthy"},
		"an invalid edit":     {failure: invalid("typo"), want: "Failed Degraded"},
		"a refused edit":      {failure: refusal("claims"), want: "Failed Degraded"},
		"a late Secret":       {edit: func(p *pass) { p.lacksPassword = true }, failure: invalid("none"), want: "InProgress Progressing"},
		"a transient failure": {failure: errors.New("conflict"), want: "InProgress Progressing"},
		"a missing replica":   {unmet: []string{v1alpha1.Ready}, want: "InProgress Progressing"},
		"an outage":           {unmet: []string{v1alpha1.Ready, v1alpha1.Available}, want: "InProgress Degraded"},
		"hibernated":          {edit: hibernate(healthHibernated), want: "Current Healthy"},
	} {
		p := &pass{g: parse(t, "")}
		status := &p.g.Status
		p.g.Generation, status.ObservedGeneration, status.Initialized = 1, 1, true
		if c.edit != nil {
			c.edit(p)
		}
		for _, condition := range p.conditions(t.Context(), c.failure) {
			if condition.Status == metav1.ConditionUnknown { // Ready and Available, which would come from the records
				condition.Status = metav1.ConditionTrue
			}
			if condition.Status != "" {
				status.Conditions = append(status.Conditions, condition)
			}
		}
		for _, name := range c.unmet {
			meta.FindStatusCondition(status.Conditions, name).Status = metav1.ConditionFalse
		}
		object := errtest.Value(runtime.DefaultUnstructuredConverter.ToUnstructured(p.g.RedisGroup))
		result := errtest.Value(kstatus.Compute(&unstructured.Unstructured{Object: object}))
		if got := fmt.Sprint(result.Status, " ", argoHealth(t, object)); got != c.want {
			t.Errorf("%s: kstatus and Argo CD see %s, want %s", name, got, c.want)
		}
	}
}
