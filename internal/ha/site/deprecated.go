package site

import "encoding/json"

// Deprecated: Use Filter.
func (all Servers) Those(is func(Server) bool) Servers { return all.Filter(is) }

// Awaited returns Successors, or its alias if only that is set.
func (s Step) Awaited() Servers {
	if s.Successors == nil {
		return s.Heirs
	}
	return s.Successors
}

// UnmarshalJSON also fills Says.
func (p *Promotion) UnmarshalJSON(b []byte) error {
	type plain Promotion
	err := json.Unmarshal(b, (*plain)(p))
	p.Says = p.Message
	return err
}

// UnmarshalJSON also fills Says.
func (d *Demotion) UnmarshalJSON(b []byte) error {
	type plain Demotion
	err := json.Unmarshal(b, (*plain)(d))
	d.Says = d.Message
	return err
}
