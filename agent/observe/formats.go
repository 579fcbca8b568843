package observe

import "strings"

// sameAOF reports whether a stored fingerprint and a current one describe the same data. Releases up to 0.6.0 stored
// only the part before the slash, which any change of the manifest invalidates.
func sameAOF(stored, current string) bool {
	all, data, _ := strings.Cut(current, "/")
	if _, storedData, found := strings.Cut(stored, "/"); found {
		return storedData == data
	}
	return stored == all
}
