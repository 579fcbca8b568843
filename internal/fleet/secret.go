package fleet

import "encoding/json"

// SignedSecret is the name under which a Secret is signed.
const SignedSecret = "secret of a group"

// Content returns what Signature covers: all other fields.
func (s Secret) Content() []byte {
	s.Signature = ""
	text, _ := json.Marshal(s) // every field can be encoded
	return text
}

// Lacks reports whether s is missing the certificates, users or sentinel password that other has. Only a release that
// does not know these fields drops them.
func (s Secret) Lacks(other Secret) bool {
	return s.TLS == nil && other.TLS != nil || s.Users == nil && other.Users != nil ||
		s.Sentinel == "" && other.Sentinel != ""
}
