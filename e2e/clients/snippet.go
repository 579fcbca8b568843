package clients

import (
	"fmt"
	"regexp"
	"strings"
)

// Site is a group that stands in for the example's.
type Site struct {
	// Hosts are those of the nodes n1 to n3.
	Hosts      [3]string
	MasterName string
	Password   string
}

// block is a piece of code in a page.
var block = regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$")

// snippet takes a client's code out of the page, with the site's names in the place of the
// example's.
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
