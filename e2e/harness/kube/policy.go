package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// EnforcePolicies translates the current NetworkPolicies into nftables rules on each node, because the cluster's network
// plugin ignores them. Call it again after pods or policies change. It supports ingress rules with matchLabels and single
// ports, and returns an error for anything else. As in Kubernetes, a node can always reach its own pods.
func (c *Cluster) EnforcePolicies(ctx context.Context) error {
	list, err := c.Kubectl(ctx, "get", "namespaces,pods,networkpolicies", "--all-namespaces", "--output=json")
	if err != nil {
		return err
	}
	network, err := parseNetwork(list)
	if err != nil {
		return err
	}
	for _, node := range Nodes() {
		if _, err := c.output(ctx, node, strings.NewReader(network.ruleset(node)), "nft", "--file=-"); err != nil {
			return err
		}
	}
	return nil
}

// podNetwork holds the objects that decide which connections are allowed. Both maps are keyed by namespace.
type podNetwork struct {
	labels   map[string]map[string]string
	policies map[string][]policy
	pods     []pod
}

type pod struct {
	namespace, address string
	labels             map[string]string

	NodeName   string
	Containers []struct {
		Ports []struct {
			Name          string
			ContainerPort int
		}
	}
}

type policy struct {
	PodSelector selector
	PolicyTypes []string
	Ingress     []ingressRule
}

type ingressRule struct {
	From  []struct{ PodSelector, NamespaceSelector *selector }
	Ports []struct {
		Protocol string
		Port     any // a number or a name
	}
}

type selector struct{ MatchLabels map[string]string }

func (s selector) matches(labels map[string]string) bool {
	for name, value := range s.MatchLabels {
		if labels[name] != value {
			return false
		}
	}
	return true
}

func parseNetwork(text string) (podNetwork, error) {
	var list struct {
		Items []struct {
			Kind     string
			Metadata struct {
				Name, Namespace string
				Labels          map[string]string
			}
			Spec   json.RawMessage
			Status struct{ PodIP, Phase string }
		}
	}
	n := podNetwork{labels: map[string]map[string]string{}, policies: map[string][]policy{}}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return n, err
	}
	for _, item := range list.Items {
		meta, ended := item.Metadata, item.Status.Phase == "Succeeded" || item.Status.Phase == "Failed"
		switch {
		case item.Kind == "Namespace":
			n.labels[meta.Name] = meta.Labels
		case item.Kind == "NetworkPolicy":
			var p policy
			decoder := json.NewDecoder(bytes.NewReader(item.Spec))
			decoder.DisallowUnknownFields()
			if decoder.Decode(&p) != nil || slices.Contains(p.PolicyTypes, "Egress") {
				return n, fmt.Errorf("the test cluster cannot enforce the NetworkPolicy %s: %s", meta.Name, item.Spec)
			}
			n.policies[meta.Namespace] = append(n.policies[meta.Namespace], p)
		case item.Status.PodIP != "" && !ended:
			p := pod{namespace: meta.Namespace, address: item.Status.PodIP, labels: meta.Labels}
			if err := json.Unmarshal(item.Spec, &p); err != nil {
				return n, err
			}
			n.pods = append(n.pods, p)
		}
	}
	return n, nil
}

// ruleset returns the commands that replace a node's rules. The rules also apply to established connections, so that a
// new pod gains nothing from the time before they cover it.
func (n podNetwork) ruleset(node string) string {
	var accept, drop []string
	for _, to := range n.pods {
		for _, p := range n.policies[to.namespace] {
			if to.NodeName != node || !p.PodSelector.matches(to.labels) {
				continue
			}
			drop = append(drop, "ip daddr "+to.address+" drop")
			for _, rule := range p.Ingress {
				for _, source := range n.sources(rule, to.namespace) {
					for _, port := range to.ports(rule) {
						accept = append(accept, fmt.Sprintf("ip daddr %s %s %s accept", to.address, source, port))
					}
				}
			}
		}
	}
	return `table ip policies
		delete table ip policies
		table ip policies { chain pods {
			type filter hook forward priority 0
			ct direction reply accept
		` + strings.Join(slices.Concat(accept, drop), "\n") + "\n}\n}\n"
}

// sources returns an nftables match for each source that a rule allows. An empty match allows all.
func (n podNetwork) sources(rule ingressRule, namespace string) (matches []string) {
	if len(rule.From) == 0 {
		return []string{""}
	}
	for _, peer := range rule.From {
		for _, from := range n.pods {
			inNamespace := from.namespace == namespace
			if peer.NamespaceSelector != nil {
				inNamespace = peer.NamespaceSelector.matches(n.labels[from.namespace])
			}
			if inNamespace && (peer.PodSelector == nil || peer.PodSelector.matches(from.labels)) {
				matches = append(matches, "ip saddr "+from.address)
			}
		}
	}
	return matches
}

// ports returns an nftables match for each of the pod's ports that a rule allows. An empty match allows all.
func (p pod) ports(rule ingressRule) (matches []string) {
	if len(rule.Ports) == 0 {
		return []string{""}
	}
	numbers := map[string]any{}
	for _, c := range p.Containers {
		for _, port := range c.Ports {
			numbers[port.Name] = port.ContainerPort
		}
	}
	for _, port := range rule.Ports {
		number, exists := port.Port, true
		if name, isName := port.Port.(string); isName {
			number, exists = numbers[name]
		}
		if exists {
			matches = append(matches, fmt.Sprint(strings.ToLower(port.Protocol), " dport ", number))
		}
	}
	return matches
}
