package view

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/text"
)

// remark is a sentence about an adoption, with everything to which it applies.
type remark struct {
	// text is the first occurrence. pattern has placeholders for what the instance tables show.
	label, text, pattern string
	varies               bool
	groups               []string
	// places lists each unit with its nodes, if the remark is about instances.
	places []place
}

type place struct{ units, nodes []string }

// remarks collects the distinct remarks, in the order of their first occurrence.
type remarks []*remark

// add records a text of a finding. One that starts with "UNIT on NODE: " is about that instance.
func (all *remarks) add(label string, f adopt.Finding, text string) {
	pattern := text
	var about *adopt.Instance
	for _, i := range f.Instances {
		if rest, ok := strings.CutPrefix(text, i.Unit+" on "+i.Node+": "); ok {
			about, text, pattern = &i, rest, withPlaceholders(rest, f.Group, i)
			break
		}
	}
	at := slices.IndexFunc(*all, func(r *remark) bool { return r.label == label && r.pattern == pattern })
	if at < 0 {
		at, *all = len(*all), append(*all, &remark{label: label, text: text, pattern: pattern})
	}
	r := (*all)[at]
	r.varies, r.groups = r.varies || text != r.text, addOnce(r.groups, f.Group)
	if about == nil {
		return
	}
	at = slices.IndexFunc(r.places, func(p place) bool { return p.units[0] == about.Unit })
	if at < 0 {
		at, r.places = len(r.places), append(r.places, place{units: []string{about.Unit}})
	}
	r.places[at].nodes = addOnce(r.places[at].nodes, about.Node)
}

func addOnce(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// withPlaceholders replaces the words that name an instance's unit, file or address.
func withPlaceholders(text, group string, i adopt.Instance) string {
	text = strings.ReplaceAll(text, "@"+group+"-"+strconv.Itoa(i.Addr.Port)+".", "@GROUP-PORT.")
	words := strings.Split(text, " ")
	for k, word := range words {
		value := strings.Trim(word, "(),;:.`\"")
		placeholder := map[string]string{i.Unit: "UNIT", i.Conf: "FILE", i.Addr.Host: "ADDRESS"}[value]
		if value != "" && placeholder != "" {
			words[k] = strings.Replace(word, value, placeholder, 1)
		}
	}
	return strings.Join(words, " ")
}

// subject names the instances or groups to which r applies, or returns "" if there is only one group.
func (r *remark) subject(groups int) string {
	var merged []place
	for _, p := range r.places {
		if i := slices.IndexFunc(merged, func(m place) bool { return slices.Equal(m.nodes, p.nodes) }); i >= 0 {
			merged[i].units = append(merged[i].units, p.units...)
		} else {
			merged = append(merged, p)
		}
	}
	var parts []string
	for _, p := range merged {
		parts = append(parts, text.List(p.units)+" on "+text.List(p.nodes))
	}
	switch {
	case len(parts) > 0:
		return strings.Join(parts, "; ") + ": "
	case groups == 1:
		return ""
	case len(r.groups) == groups:
		return "all groups: "
	}
	return text.List(r.groups) + ": "
}

// writeRemarks writes what the groups keep, and their warnings and refusals, each once.
func writeRemarks(w io.Writer, found []adopt.Finding, s Style) error {
	var kept, warnings, refusals remarks
	var ports []string
	for _, f := range found {
		for _, i := range f.Instances {
			if i.Socket != "" {
				kept.add("", f, fmt.Sprintf("%s on %s: the socket %s is kept", i.Unit, i.Node, i.Socket))
			}
		}
		for _, u := range f.Users {
			if u.Sentinel != nil {
				kept.add("", f, fmt.Sprintf("user %s keeps its rules on the sentinels: %s", u.Name, strings.Join(u.Sentinel, " ")))
			}
		}
		if with := f.Adoption.TLS; with != nil {
			kept.add("", f, "the instances keep their certificate files, their CA and tls-auth-clients "+with.AuthClients)
		}
		if f.Adoption.Shared != nil && len(f.Refused) == 0 {
			ports = append(ports, fmt.Sprintf("port %d for %s", f.Spec.Sentinel.Port, f.Group))
		}
		for _, text := range f.Warnings {
			warnings.add(s.warn("warning:")+" ", f, text)
		}
		for _, text := range f.Refused {
			refusals.add(s.bad("refused:")+" ", f, text)
		}
	}
	var b strings.Builder
	if len(ports) > 0 {
		fmt.Fprintf(&b, "the nodes and clients must be able to reach the new, dedicated sentinels on %s\n", text.List(ports))
	}
	for _, r := range slices.Concat(kept, warnings, refusals) {
		if r.varies {
			r.text = r.pattern
		}
		fmt.Fprintf(&b, "%s%s%s\n", r.label, r.subject(len(found)), r.text)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
