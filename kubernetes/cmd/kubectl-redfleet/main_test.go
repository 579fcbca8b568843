package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// fakeKubectl answers get with $PODS or $CRONJOB, and prints the arguments and input of exec. Every call reads the input.
const fakeKubectl = `#!/bin/sh
read -r input
case " $* " in
*" --context=down "*) echo "connection refused" >&2; exit 1 ;;
*" get cronjob/"*) printf %s "$CRONJOB" ;;
*" get redisgroup/shop "*) echo '{"metadata": {"namespace": "prod"}}' ;;
*" get redisgroup/"*) echo "not found" >&2; exit 1 ;;
*" get events "*) echo '{"items": [{"involvedObject": {"name": "other"}, "reason": "NotOurs"}]}' ;;
*" create "*) echo "created $input" >&2 ;;
*" delete "*) echo "called $*" >&2 ;;
*" get pods "*) echo "called $*" >&2; echo "{\"items\": [$PODS]}" ;;
*" -c : "*) ;;
*"echo running"*) echo "$EXIT"; exit 200 ;;
*"code + 200"*) printf '[%s]' "$@"; echo " input=$input"; exit $((${EXIT:-0} < 2 ? ${EXIT:-0} + 200 : EXIT)) ;;
*) printf '[%s]' "$@"; echo " input=$input"; exit "${EXIT:-0}" ;;
esac
`

const schedule = `{"spec": {"jobTemplate": {"spec": {"template": {"spec": {"containers": [
	{"name": "redis", "command": ["backup", "s3://b/prod"]}]}}}}}}`

// wrapped is how the shell around a command appears in the output of fakeKubectl.
const wrapped = "[--][/bin/sh][-c][" + offsetScript + "]"

// podsOf returns the JSON of the pods of the members shop-0, shop-1 and so on.
func podsOf(states ...suitability) string {
	var pods []string
	for i, s := range states {
		deleted, state, isReady := "null", "running", "False"
		switch s {
		case notRunning:
			state = "waiting"
		case terminating:
			deleted, isReady = `"2026-01-01T00:00:00Z"`, "True"
		case ready:
			isReady = "True"
		}
		pods = append(pods, fmt.Sprintf(`{"metadata": {"name": "shop-%d-0", "deletionTimestamp": %s}, "status": {
			"conditions": [{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": %q}],
			"containerStatuses": [{"name": "sidecar", "state": {"running": {}}}, {"name": "redis", "state": {%q: {}}}]}}`,
			i, deleted, isReady, state))
	}
	return strings.Join(pods, ",")
}

func TestPlugin(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte(fakeKubectl), 0o700))
	mixed := podsOf(notRunning, terminating, running, ready)
	for name, c := range map[string]struct {
		args, pods, cronJob, exit, path, want string
		terminal                              bool
		code                                  int
	}{
		"a ready member": {args: "shop status --json -n", pods: mixed,
			want: "[exec][--stdin][--tty=false][--container=redis][shop-3-0]" + wrapped +
				"[/redfleet/redfleet][status][--json][-n] input=yes"},
		"flags reach get": {args: "-n prod shop --context c status", pods: mixed, want: "called --namespace=prod --context=c " +
			"get pods --selector=app.kubernetes.io/component=member,app.kubernetes.io/instance=shop --output=json"},
		"flags reach exec":     {args: "--kubeconfig=f --namespace prod shop status", pods: mixed, want: "[--kubeconfig=f][--namespace=prod][exec]"},
		"a terminal":           {args: "shop status", pods: mixed, terminal: true, want: "[--tty=true]"},
		"the exit code":        {args: "shop verify", pods: mixed, exit: "3", code: 3, want: "[verify]"},
		"no ready member":      {args: "shop status", pods: podsOf(notRunning, terminating, running), want: "[shop-2-0]"},
		"a named member":       {args: "--member shop-1 shop fence --force", pods: mixed, want: "[shop-1-0]" + wrapped + "[/redfleet/redfleet][fence][--force]"},
		"a stopped member":     {args: "--member shop-0 shop fence", pods: mixed, code: 1, want: "no container of shop-0 is running"},
		"an unknown member":    {args: "--member shop-9 shop fence", pods: mixed, code: 1, want: "have one: shop-0, shop-1, shop-2, shop-3"},
		"nothing runs":         {args: "-n a shop status", pods: podsOf(notRunning), code: 1, want: "kubectl --namespace=a describe redisgroup shop"},
		"an unknown group":     {args: "shop status", code: 1, want: `found no pods of a RedisGroup "shop"`},
		"kubectl fails":        {args: "--context down shop status", code: 1, want: "connection refused"},
		"kubectl is missing":   {args: "shop status", path: t.TempDir(), code: 1, want: `"kubectl": executable file not found`},
		"help":                 {args: "--help", want: "Usage:"},
		"the help of redfleet": {args: "shop status --help", pods: mixed, want: "[status][--help]"},
		"ui without a group":   {args: "shop ui", code: 1, want: "found no pods"},
		"ui with an argument":  {args: "shop ui 8080", code: 64, want: "ui takes no arguments"},
		"ui with a bad port":   {args: "shop ui --port x", code: 64, want: "-port"},
		"ui in an old member":  {args: "shop ui", pods: mixed, exit: "64", code: 1, want: "cannot start the web UI"},
		"no arguments":         {code: 64, want: "specify a RedisGroup and a command"},
		"no command":           {args: "shop", code: 64, want: "specify a command"},
		"an invalid name":      {args: "shop,a=b status", code: 64, want: "is not the name of a RedisGroup"},
		"an unknown flag":      {args: "--json shop status", code: 64, want: "not defined: -json"},

		"advice is quoted":   {args: "--context arn(1) shop status", pods: podsOf(notRunning), code: 1, want: "kubectl '--context=arn(1)' describe"},
		"errors are escaped": {args: "--\x1b[2J shop status", code: 64, want: `not defined: -\x1b[2J`},

		"the group is added": {args: "shop failover --yes", pods: mixed, want: "[failover][shop][--yes]"},
		"a Job": {args: "shop backup analyze --new 1", pods: podsOf(ready), cronJob: schedule,
			want: "[/redfleet/redfleet][backup][analyze][--from=s3://b/prod][shop][--new][1] input=yes"},
		"taking a backup": {args: "shop backup", pods: podsOf(ready), cronJob: schedule, want: "[backup][--to=s3://b/prod][shop]"},
		"another bucket": {args: "shop restore --from s3://c", pods: podsOf(ready), cronJob: schedule,
			want: startScript + "][/redfleet/redfleet][restore][shop][--from][s3://c]"},
		"a failed Job is deleted": {args: "shop backup verify", pods: podsOf(ready), cronJob: schedule, exit: "3", code: 3,
			want: "called delete job/shop-command-"},
		"a killed Job": {args: "shop backup verify", pods: podsOf(ready), cronJob: schedule, exit: "137", code: 137, want: "memory limit"},
		"a Job that cannot start": {args: "shop backup list", pods: `{"status": {"phase": "Failed"}}`, cronJob: schedule, code: 1,
			want: "did not start"},
		"files stay in a member": {args: "shop restore shop --from -", pods: podsOf(ready), cronJob: schedule,
			want: wrapped + "[/redfleet/redfleet][restore][shop][--from][-] input=yes"},
		"no Job with --member": {args: "--member shop-0 shop backup list", pods: podsOf(ready), cronJob: schedule,
			want: wrapped + "[/redfleet/redfleet][backup][list][shop]"},
		"no Job for help":          {args: "shop restore -h", pods: podsOf(ready), cronJob: schedule, want: wrapped + "[/redfleet/redfleet][restore]"},
		"no backups":               {args: "shop backup list", pods: mixed, code: 1, want: "spec.backup"},
		"a bucket without backups": {args: "shop backup --to=s3://c", pods: mixed, want: wrapped + "[/redfleet/redfleet][backup][shop][--to=s3://c]"},
		"expire without retention": {args: "shop backup expire --yes", pods: podsOf(ready), cronJob: schedule, code: 64, want: "specify --keep"},
		"export":                   {args: "shop backup export --out d", pods: podsOf(ready), cronJob: schedule, code: 64, want: "on this computer"},
		"report without a member":  {args: "shop report -", want: "not included: a member's report: no member has a pod"},
		"report of no group":       {args: "shpo report -", code: 1, want: "not found; check the name"},
		"report with a wrong flag": {args: "shop report - --x", pods: mixed, exit: "64", code: 64, want: "error:"},
		"report replaces no file":  {args: "shop report main.go", code: 1, want: "main.go already exists"},
		"report in another format": {args: "shop report -ojson -", want: `"archive": "-"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("PATH", cmp.Or(c.path, dir))
			t.Setenv("PODS", c.pods)
			t.Setenv("CRONJOB", c.cronJob)
			t.Setenv("EXIT", c.exit)
			var out, errOut strings.Builder
			code := run(t.Context(), strings.Fields(c.args), streams{strings.NewReader("yes\n"), &out, &errOut, c.terminal})
			if got := out.String() + errOut.String(); code != c.code || !strings.Contains(got, c.want) {
				t.Errorf("got exit code %d and this output, want %d and %q:\n%s", code, c.code, c.want, got)
			}
		})
	}
}

func TestFilesAreNotTerminals(t *testing.T) {
	for _, name := range []string{os.DevNull, "main.go"} {
		f, err := os.Open(name)
		errtest.Must(t, err)
		if isTerminal(f) {
			t.Errorf("%s is taken for a terminal", name)
		}
		f.Close()
	}
}
