package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// localKubectl runs the programs of exec in $POD. With $BREAK, the stream of redfleet's command breaks at the time
// $WHEN, and kubectl exits with that code. The command then ends once its state has been read twice, unless exec is $DOWN.
const localKubectl = `#!/bin/bash
case "$1 $2" in
"get cronjob/"*) printf %s "$CRONJOB"; exit ;;
"get pods") echo "{\"items\": [$PODS]}"; exit ;;
"get pod/"*) printf %s "$LAST"; exit ;;
create*) exit ;;
delete*) echo "deleted the Job" >&2; [ ! -e "$POD/active" ] || echo "stopped the command" >&2; exit ;;
esac
shift 6
set -- "${@//\/tmp\//$POD/}"
set -- "${@//\/redfleet\/redfleet/$POD/redfleet}"
if [ "$1" = /bin/sh ] && [ "$WHEN" = "no shell" ] || [ "$WHEN" = forbidden ]; then echo "error: $WHEN" >&2; exit 1; fi
if [ -e "$POD/broke" ]; then
	[ -z "$DOWN" ] || exit 1
	[ ! -e "$POD/read" ] || { : >"$POD/end"; while [ -e "$POD/active" ]; do sleep 0.02; done; }
	: >"$POD/read"
elif [ -n "$BREAK" ] && [[ $* = *"$POD/redfleet"* ]]; then
	: >"$POD/broke"
	case $WHEN in
	during) "$@" >/dev/null 2>&1 & until [ -e "$POD/active" ]; do sleep 0.02; done ;;
	after) "$@" >/dev/null 2>&1 ;;
	esac
	exit "$BREAK"
fi
"$@" || { code=$?; echo "command terminated with exit code $code" >&2; exit $code; }
`

// localRedfleet also ends when the test removes its directory.
const localRedfleet = `#!/bin/sh
[ "$1" != --version ] || exit 0
: >"$POD/active"
while [ "$WHEN" = during ] && [ ! -e "$POD/end" ] && [ -e "$POD/active" ]; do sleep 0.02; done
rm -f "$POD/active"; echo "result of $1"; exit "$EXIT"
`

func TestExitCodeIsTheCommands(t *testing.T) {
	ended := func(message string) string {
		return `{"status": {"containerStatuses": [{"name": "redis", "state": {"terminated": {"message": "` + message + `"}}}]}}`
	}
	const deleted = "deleted the Job"
	for name, c := range map[string]struct {
		command, exit, kubectlExit, when, down, lastPod string
		code                                            int
		want, not                                       string
	}{
		"success":         {command: "status", exit: "0", want: "result of status", not: "exit code"},
		"failure":         {command: "status", exit: "1", code: 1, want: "exit code 1\n", not: "lost"},
		"another failure": {command: "verify", exit: "3", code: 3, want: "exit code 3\n", not: "lost"},
		"no shell":        {command: "status", exit: "0", when: "no shell", want: "has no /bin/sh", not: "error"},
		"no permission":   {command: "status", when: "forbidden", code: 1, want: "forbidden", not: "lost"},
		"a member's stream breaks": {command: "failover", exit: "0", kubectlExit: "0", when: "during", code: 1,
			want: "may still be running; before you repeat it, check with: kubectl redfleet shop status"},
		"a member's output is lost": {command: "status", exit: "0", kubectlExit: "0", when: "after", code: 1, want: "incomplete"},

		"a Job succeeds":          {command: "restore", exit: "0", want: deleted, not: "exit"},
		"a Job fails":             {command: "restore", exit: "1", code: 1, want: deleted, not: "lost"},
		"no permission for a Job": {command: "restore", when: "forbidden", code: 1, want: deleted, not: "lost"},
		"a restore succeeds later": {command: "restore", exit: "0", kubectlExit: "0", when: "during",
			want: "exited with code 0\n" + deleted},
		"a backup fails later": {command: "backup", exit: "3", kubectlExit: "0", when: "during", code: 3,
			want: "exited with code 3\n" + deleted},
		"kubectl reports the break":   {command: "restore", exit: "0", kubectlExit: "1", when: "during", want: deleted},
		"kubectl has another failure": {command: "restore", exit: "0", kubectlExit: "255", when: "during", want: deleted},
		"a list is lost": {command: "backup list", exit: "0", kubectlExit: "0", when: "after", code: 1,
			want: "output is incomplete"},
		"a restore never starts": {command: "restore", kubectlExit: "0", code: 1, want: "did not start"},
		"the pod stays unreachable": {command: "restore", exit: "0", kubectlExit: "0", when: "during", down: "1", lastPod: "{}",
			code: 1, want: "kubectl logs job/shop-command-", not: deleted},
		"the pod has ended": {command: "restore", exit: "4", kubectlExit: "0", when: "after", down: "1", lastPod: ended(`4\n`),
			code: 4, want: deleted},
		"the pod was killed": {command: "restore", kubectlExit: "0", down: "1", lastPod: ended(""), code: 1,
			want: "without the command's exit code"},
		"the pod was deleted": {command: "restore", kubectlExit: "137", down: "1", code: 137, want: "the deadline"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, script := range map[string]string{"kubectl": localKubectl, "redfleet": localRedfleet} {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700))
			}
			pod := filepath.Join(dir, "pod")
			errtest.Must(t, os.Symlink(dir, pod)) // removing it keeps a command from writing during the cleanup
			defer os.Remove(pod)
			for name, value := range map[string]string{"PATH": dir + ":" + os.Getenv("PATH"), "POD": pod, "PODS": podsOf(ready),
				"CRONJOB": schedule, "EXIT": c.exit, "BREAK": c.kubectlExit, "WHEN": c.when, "DOWN": c.down, "LAST": c.lastPod} {
				t.Setenv(name, value)
			}
			synctest.Test(t, func(t *testing.T) {
				var out, errOut strings.Builder
				code := run(t.Context(), strings.Fields("shop "+c.command), streams{out: &out, errOut: &errOut})
				got := out.String() + errOut.String()
				if code != c.code || !strings.Contains(got, c.want) {
					t.Errorf("got exit code %d and this output, want %d and %q:\n%s", code, c.code, c.want, got)
				}
				for _, text := range []string{c.not, "stopped the command", "code 20"} {
					if text != "" && strings.Contains(got, text) {
						t.Errorf("the output has %q:\n%s", text, got)
					}
				}
			})
		})
	}
}
