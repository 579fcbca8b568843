package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// idleScript is the command of a Job. The user's command runs beside it through kubectl exec, which unlike a log keeps
	// stdout and stderr apart. The script passes SIGTERM on, and ends the Job after a minute without a command, in case the
	// plugin is killed or disconnected. The Job then has the command's result.
	idleScript = `idle=0; trap 'idle=59; kill "$(cat /tmp/pid)"' TERM
while [ $idle -lt 60 ]; do sleep 1 & wait $!; kill -0 "$(cat /tmp/pid)" || idle=$((idle+1)); done 2>/dev/null
[ -s /tmp/exit ] && read -r code </tmp/exit && echo "the command exited with code $code" && exit "$code"
[ ! -e /tmp/pid ]`
	// startScript records the command's process ID and exit code.
	startScript = `trap : HUP INT TERM; /bin/sh -c 'echo $$ >/tmp/pid && exec "$0" "$@"' "$0" "$@"
code=$?; echo $code >/tmp/exit; exit $code`

	// startTimeout allows for a new node and the pull of its images.
	startTimeout = 10 * time.Minute
	// keepSeconds is how long a Job stays after it has ended, if the plugin has not deleted it.
	keepSeconds = 3600
	exitKilled  = 137
)

// storeFlag returns the flag that names the backup store, if the command needs the bucket. Commands for files or another
// kind of store do not.
func (c commandLine) storeFlag() string {
	flag := "--from"
	if c.name == "backup" {
		flag = "--to"
	} else if c.name != "restore" && !strings.HasPrefix(c.name, "backup ") {
		return ""
	}
	if c.has(flag) && !strings.HasPrefix(c.flags[flag], "s3://") {
		return ""
	}
	return flag
}

// cronJob holds the fields of the backup CronJob from which a Job is made.
type cronJob struct {
	Metadata struct{ OwnerReferences []map[string]any }
	Spec     struct {
		JobTemplate struct {
			Metadata struct{ Labels map[string]string }
			Spec     map[string]any
		}
	}
}

// job returns an idle Job, and the store that the CronJob backs up to. It modifies c.
func (c cronJob) job(name string) (manifest []byte, store string, _ error) {
	template := c.Spec.JobTemplate
	containers, _ := field(template.Spec, "template", "spec")["containers"].([]any)
	for _, item := range containers {
		if redis := field(item); redis["name"] == container {
			words, _ := redis["command"].([]any)
			for _, word := range words {
				if text, _ := word.(string); strings.HasPrefix(text, "s3://") {
					store = text
				}
			}
			redis["command"] = []string{shell, "-c", idleScript}
			redis["terminationMessagePath"], redis["terminationMessagePolicy"] = exitFile, "File"
		}
	}
	if store == "" {
		return nil, "", errors.New("the backup CronJob names no bucket; use the plugin of the operator's release")
	}
	template.Spec["backoffLimit"], template.Spec["ttlSecondsAfterFinished"] = 0, keepSeconds
	labels := map[string]string{}
	maps.Copy(labels, template.Metadata.Labels)
	labels["app.kubernetes.io/component"] = "command" // the operator must not count it as a backup
	for _, owner := range c.Metadata.OwnerReferences {
		delete(owner, "blockOwnerDeletion") // needs another permission
	}
	manifest, err := json.Marshal(map[string]any{"apiVersion": "batch/v1", "kind": "Job", "spec": template.Spec,
		"metadata": map[string]any{"name": name, "labels": labels, "ownerReferences": c.Metadata.OwnerReferences}})
	return manifest, store, err
}

// runWithBucket runs a command in a Job, because members have neither the bucket's credentials nor memory to spare.
func (i invocation) runWithBucket(ctx context.Context, s streams, c commandLine) error {
	flag := c.storeFlag()
	switch {
	case c.name == "backup export" && c.has(flag):
		return i.runInMember(ctx, s, c)
	case c.name == "backup export":
		return usageError("the exported files would be deleted with the Job; on this computer, run: redfleet backup export " +
			i.group + " --from STORE --key fleet.key --out DIR")
	case c.name == "backup expire" && !c.has("--keep", "--keep-for"):
		return usageError("specify --keep or --keep-for; only the CronJob applies the retention of spec.backup")
	}
	var schedule *cronJob
	if err := i.get(ctx, s, &schedule, "cronjob/"+i.group+"-backup", "--ignore-not-found"); err != nil {
		return err
	}
	if schedule == nil && c.has(flag) { // podTemplate may supply credentials
		return i.runInMember(ctx, s, c)
	} else if schedule == nil {
		return fmt.Errorf("found no CronJob %s-backup, which a group has once it has spec.backup and has served, unless it "+
			"hibernates; check with: %s", i.group, i.advise("describe", "redisgroup", i.group))
	}
	name := i.group + "-command-" + strings.ToLower(rand.Text()[:6])
	manifest, store, err := schedule.job(name)
	if err != nil {
		return err
	}
	if !c.has(flag) {
		c = c.with(flag + "=" + store)
	}
	return i.runInJob(ctx, s, name, manifest, c)
}

func (i invocation) runInJob(ctx context.Context, s streams, name string, manifest []byte, c commandLine) (err error) {
	err = i.kubectl(ctx, streams{in: bytes.NewReader(manifest), errOut: s.errOut}, "create", "--filename=-")
	if err == nil || ctx.Err() != nil { // an interrupted request may have arrived
		defer func() {
			if !errors.Is(err, errLeftRunning) {
				i.deleteJob(ctx, s, name)
			}
		}()
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(s.errOut, "starting Job %s\n", name)
	pod, err := i.awaitPod(ctx, s, name)
	if err != nil {
		return err
	}
	// Later, a missing permission would look like a lost connection.
	if err := i.exec(ctx, streams{errOut: s.errOut}, pod, shell, "-c", ":"); err != nil {
		return err
	}
	err = i.runCommand(ctx, s, pod, slices.Concat([]string{shell, "-c", startScript, binary}, c.words)...)
	if err != nil && ctx.Err() == nil {
		err = i.awaitResult(ctx, s, name, pod, c, err)
	}
	if errors.Is(err, exitCode(exitKilled)) {
		fmt.Fprintln(s.errOut, "error: the command was killed; check the memory limit and the deadline in spec.jobs")
	}
	return err
}

// awaitPod returns the Job's pod once it runs. Meanwhile it prints the warnings, which alone report a quota or a
// missing Secret.
func (i invocation) awaitPod(ctx context.Context, s streams, job string) (string, error) {
	shown := map[string]bool{}
	for began := time.Now(); time.Since(began) < startTimeout; {
		var pods struct{ Items []pod }
		if err := i.get(ctx, s, &pods, "pods", "--selector=job-name="+job); err != nil {
			return "", err
		}
		ended := slices.ContainsFunc(pods.Items, func(p pod) bool {
			return p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded"
		})
		if len(pods.Items) > 0 && pods.Items[0].suitability() >= running {
			return pods.Items[0].Metadata.Name, nil
		}
		if ended || time.Since(began) > 5*time.Second {
			events, _ := i.events(ctx, streams{}, "--field-selector=type=Warning") // they are only a hint
			for _, e := range events {
				if strings.HasPrefix(e.InvolvedObject.Name, job) && !shown[e.Reason] {
					shown[e.Reason] = true
					fmt.Fprintf(s.errOut, "warning: %s: %s\n", e.Reason, e.Message)
				}
			}
		}
		if ended {
			break
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(max(500*time.Millisecond, time.Since(began)/10)):
		}
	}
	return "", fmt.Errorf("the pod of Job %s did not start; check spec.jobs, and see: %s", job, i.advise("events"))
}

// deleteJob deletes a Job. After an interrupt, it waits until the command has stopped.
func (i invocation) deleteJob(ctx context.Context, s streams, name string) {
	args := []string{"delete", "job/" + name, "--ignore-not-found", "--wait=false"}
	if ctx.Err() != nil {
		fmt.Fprintf(s.errOut, "\nstopping Job %s\n", name) // a prompt or ^C may be on the line
		args[3] = "--cascade=foreground"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if i.kubectl(ctx, streams{errOut: s.errOut}, args...) != nil {
		fmt.Fprintf(s.errOut, "warning: the Job may still run; to stop it: %s\n", i.advise(args[:2]...))
	}
}
