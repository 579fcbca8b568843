package clients

import (
	"fmt"
	"regexp"
	"strings"
)

// Site describes the group that replaces the guide's example group.
type Site struct {
	// Hosts are the addresses of nodes n1 to n3.
	Hosts      [3]string
	MasterName string
	Password   string
}

// block matches a fenced code block.
var block = regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$")

// snippet extracts a client's code from page and substitutes the site's hosts and master name.
func snippet(page, client string, site Site) (string, error) {
	for _, part := range strings.Split(page, "\n### ")[1:] {
		title, text, _ := strings.Cut(part, "\n")
		if !strings.HasSuffix(title, ": "+client) {
			continue
		}
		found := block.FindStringSubmatch(text)
		if found == nil {
			break
		}
		names := []string{"sessions", site.MasterName}
		for i, host := range site.Hosts {
			names = append(names, fmt.Sprintf("10.0.0.%d", 11+i), host)
		}
		return strings.NewReplacer(names...).Replace(found[1]), nil
	}
	return "", fmt.Errorf("docs/guides/clients.md has no section with code for %s", client)
}
