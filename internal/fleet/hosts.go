package fleet

import "encoding/json"

// UnmarshalJSON normalizes the node's address and host name with Host, because older agents report
// them as configured.
func (r *Report) UnmarshalJSON(b []byte) error {
	type plain Report
	if err := json.Unmarshal(b, (*plain)(r)); err != nil {
		return err
	}
	r.Address, r.Hostname = Host(r.Address), Host(r.Hostname)
	return nil
}
