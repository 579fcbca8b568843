package fleet

import "encoding/json"

// SignedSecret is the name under which a Secret is signed.
const SignedSecret = "secret of a group"

// Content is what its Signature is of: all the rest.
func (s Secret) Content() []byte {
	s.Signature = ""
	text, _ := json.Marshal(s) // it has nothing that JSON cannot say
	return text
}

// Lacks: it is without the certificates or the users of another. No version drops them; a release that does not know them does.
func (s Secret) Lacks(other Secret) bool {
	return s.TLS == nil && other.TLS != nil || s.Users == nil && other.Users != nil
}
