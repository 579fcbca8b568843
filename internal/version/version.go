// Package version holds redfleet's version number.
package version

import (
	"regexp"
	"strings"
)

// Latest is the newest release. Raise it in the commit that is tagged. packaging/version.sh reads this line.
const Latest = "0.6.0"

// pseudoVersion matches the version that Go gives to a commit without a tag, and captures its time and hash.
var pseudoVersion = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{12})(\+dirty)?$`)

// OfModule returns the version of a binary that the go command built, from the version of its main module.
func OfModule(module string) string {
	if m := pseudoVersion.FindStringSubmatch(module); m != nil {
		return Latest + "+git" + m[1] + "." + m[2]
	}
	if tag, tagged := strings.CutPrefix(module, "v"); tagged {
		return tag
	}
	return Latest + "+devel"
}
