package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// pod holds the fields of a Pod that the plugin reads.
type pod struct {
	Metadata struct{ Name, Namespace, DeletionTimestamp string }
	Spec     struct {
		Containers []struct {
			Env []struct{ Name, Value string }
		}
	}
	Status struct {
		Phase             string
		Conditions        []struct{ Type, Status string }
		ContainerStatuses []struct {
			Name         string
			RestartCount int
			State        struct {
				Running    *struct{}
				Terminated *struct{ Message string }
			}
		}
	}
}

// suitability ranks a pod as the place to run a command.
type suitability int

const (
	notRunning suitability = iota
	terminating
	running
	ready
)

func (p pod) suitability() suitability {
	runs := false
	for _, c := range p.Status.ContainerStatuses {
		runs = runs || c.Name == container && c.State.Running != nil
	}
	if !runs {
		return notRunning
	}
	if p.Metadata.DeletionTimestamp != "" {
		return terminating
	}
	for _, c := range p.Status.Conditions { // a pod on a lost node keeps its container statuses, but not this condition
		if c.Type == "Ready" && c.Status == "True" {
			return ready
		}
	}
	return running
}

func (p pod) restarted() bool {
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == "operator" && c.RestartCount > 0 {
			return true
		}
	}
	return false
}

// operatorNamespace returns the namespace in the address at which a member reaches the operator, or "".
func (p pod) operatorNamespace() string {
	for _, c := range p.Spec.Containers {
		for _, v := range c.Env {
			if labels := strings.Split(v.Value, "."); v.Name == "REDFLEET_CONSUL_ADDRESS" && len(labels) > 2 {
				return labels[1]
			}
		}
	}
	return ""
}

func (i invocation) memberPods(ctx context.Context, s streams) ([]pod, error) {
	var list struct{ Items []pod }
	err := i.get(ctx, s, &list, "pods", "--selector=app.kubernetes.io/component=member,app.kubernetes.io/instance="+i.group)
	return list.Items, err
}

// findPod returns the name of the pod in which to run the command.
func (i invocation) findPod(ctx context.Context, s streams) (string, error) {
	pods, err := i.memberPods(ctx, s)
	if err != nil {
		return "", err
	}
	return i.choose(pods)
}

func (i invocation) choose(pods []pod) (string, error) {
	var best pod
	var members []string
	found := false
	for _, p := range pods {
		member := strings.TrimSuffix(p.Metadata.Name, "-0") // each member is a StatefulSet of one pod
		members = append(members, member)
		if i.member == "" || i.member == member {
			if found = true; p.suitability() > best.suitability() {
				best = p
			}
		}
	}
	switch {
	case len(pods) == 0:
		return "", fmt.Errorf("found no pods of a RedisGroup %q; check its name and namespace with: kubectl get redisgroups -A", i.group)
	case !found:
		return "", fmt.Errorf("found no pod of member %q; these members have one: %s", i.member, strings.Join(members, ", "))
	case best.suitability() == notRunning:
		return "", fmt.Errorf("no container of %s is running; check with: %s", cmp.Or(i.member, i.group),
			i.advise("describe", "redisgroup", i.group))
	}
	return best.Metadata.Name, nil
}
