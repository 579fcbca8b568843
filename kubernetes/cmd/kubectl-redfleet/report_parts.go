package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/security/redact"
)

// maxLogLines limits each log of the operator, as in a host's journal.
const maxLogLines = 4000

// redactResource returns a RedisGroup without its free text. It modifies resource.
func redactResource(resource map[string]any) string {
	metadata, spec := field(resource, "metadata"), field(resource, "spec")
	delete(metadata, "managedFields")
	// Deployment tools copy the whole resource into annotations.
	for _, owner := range []map[string]any{metadata, field(spec, "inheritedMetadata"), field(spec, "external")} {
		removeText(owner["annotations"], func(key, _ string) bool { return strings.HasPrefix(key, "redfleet.io/") })
	}
	harmless := strings.Fields(`name image imagePullPolicy cpu memory mountPath secretName claimName priorityClassName
		topologyKey whenUnsatisfiable operator effect maxSkew weight failureThreshold`)
	for _, template := range []map[string]any{field(spec, "podTemplate"), field(spec, "proxyTemplate")} {
		removeText(template["metadata"], func(_, _ string) bool { return false })
		removeText(template, func(key, _ string) bool {
			return slices.Contains(harmless, key) || strings.HasSuffix(key, "Seconds")
		})
	}
	removeText(spec["config"], redact.IsPlainDirective)
	redact.DirectiveNames(field(spec, "config"))
	removeText(spec["modules"], func(_, module string) bool { return len(strings.Fields(module)) == 1 })
	removeText(spec["users"], func(key, _ string) bool { return key == "name" || key == "key" })
	return redact.Strings(indented(resource))
}

// removeText replaces the strings and numbers in decoded JSON that keep rejects. The items of a list have its key.
func removeText(document any, keep func(key, text string) bool) {
	var walk func(key string, value any) any
	walk = func(key string, value any) any {
		switch v := value.(type) {
		case map[string]any:
			for key := range v {
				v[key] = walk(key, v[key])
			}
		case []any:
			for n := range v {
				v[n] = walk(key, v[n])
			}
		case string:
			if !keep(key, v) {
				return redact.Removed
			}
		case float64:
			if !keep(key, strconv.FormatFloat(v, 'f', -1, 64)) {
				return redact.Removed
			}
		}
		return value
	}
	walk("", document)
}

// ownNames returns a pattern for the names of a group's objects. A prefix would also match those of shop-restored.
func ownNames(group string) string {
	const generated = `(-[a-z0-9]{5,10}){0,2}`
	return `(data-)?` + group + `(-\d+(-0)?|-shard-\d+|-external|-(proxy|backup|backup-log|init|command)` + generated + `)?`
}

func (i invocation) addEvents(ctx context.Context, s streams, r *report) error {
	events, err := i.events(ctx, s)
	if err != nil {
		return err
	}
	own := regexp.MustCompile("^" + ownNames(i.group) + "$")
	var lines []string
	for _, e := range events {
		if of := e.InvolvedObject; own.MatchString(of.Name) && (of.Kind != "RedisGroup" || of.Name == i.group) {
			lines = append(lines, fmt.Sprintf("%s %s %s %s/%s (x%d): %s\n",
				cmp.Or(e.Series.LastObservedTime, e.LastTimestamp, e.EventTime), e.Type, e.Reason, of.Kind, of.Name,
				max(1, e.Count, e.Series.Count), strings.Join(strings.Fields(redact.Text(e.Message)), " ")))
		}
	}
	slices.Sort(lines)
	r.add("kubernetes/events.log", strings.Join(lines, ""))
	return nil
}

// addOperatorLog adds the lines about the group from each operator, because any of them may have led.
func (i invocation) addOperatorLog(ctx context.Context, s streams, r *report, namespace string, members []pod) (all error) {
	where := "--all-namespaces"
	for _, p := range members {
		if found := p.operatorNamespace(); found != "" {
			where = "--namespace=" + found
		}
	}
	var operators struct{ Items []pod }
	if err := i.get(ctx, s, &operators, "pods", where, "--selector=app.kubernetes.io/name=redfleet-operator"); err != nil {
		return err
	} else if len(operators.Items) == 0 {
		return fmt.Errorf("found no pod of the operator with %s", where)
	}
	for _, p := range operators.Items {
		for _, previous := range []bool{true, false} {
			if previous && !p.restarted() {
				continue
			}
			var log strings.Builder
			s.out = &log
			all = errors.Join(all, i.kubectl(ctx, s, "logs", p.Metadata.Name, "--namespace="+p.Metadata.Namespace,
				"--container=operator", fmt.Sprint("--previous=", previous)))
			if text := linesAbout(namespace, i.group, log.String()); text != "" && previous {
				r.add("kubernetes/operator/"+p.Metadata.Name+".previous.log", text)
			} else if text != "" {
				r.add("kubernetes/operator/"+p.Metadata.Name+".log", text)
			}
		}
	}
	return all
}

// linesAbout returns the last lines of the operator's log that name a group or its pods, redacted. The coordinator and
// controller-runtime use different fields.
func linesAbout(namespace, group, log string) string {
	ns := regexp.QuoteMeta(namespace)
	about := regexp.MustCompile(fmt.Sprintf(` (resource=%[1]s/%[2]s|pod=%[1]s/%[3]s|namespace=%[1]s name=%[2]s)(\s|$)`,
		ns, group, ownNames(group)))
	var lines []string
	for line := range strings.Lines(log) {
		if about.MatchString(line) {
			lines = append(lines, redact.Strings(line))
		}
	}
	return strings.Join(lines[max(0, len(lines)-maxLogLines):], "")
}
