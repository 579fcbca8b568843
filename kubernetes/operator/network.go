package operator

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// awaitMembers delays the command of a Job's pod until the members' NetworkPolicy admits it.
func (g group) awaitMembers(pod *corev1.PodSpec) {
	var peers []string
	shards, copies := g.shape()
	for n := range shards * copies {
		peers = append(peers, fmt.Sprintf("%s.%s.svc:%d", g.member(n), g.Namespace, agentPort))
	}
	for i, c := range pod.InitContainers {
		if c.Name == "install" {
			pod.InitContainers[i].Env = append(c.Env, corev1.EnvVar{Name: "POD_PEERS", Value: strings.Join(peers, " ")})
		}
	}
}
