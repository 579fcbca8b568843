package operation

import "encoding/json"

// fullBytes leaves room in a transaction for the records of one more group.
const fullBytes = 96 << 10

// Full reports whether a step should take no further group, so that it fits one transaction (hazard K3).
func (s Step) Full() bool {
	groups, _ := json.Marshal(s.Groups) // the write reports an error
	secrets, _ := json.Marshal(s.Secrets)
	return len(s.Groups) >= AtOnce || len(groups)+len(secrets) >= fullBytes
}
