package scaling

import "fmt"

// unmoved returns a refusal if an adopted instance still runs under its old unit. It receives no
// commands there, so it could neither meet new instances nor be stopped.
func (v view) unmoved() string {
	for _, i := range v.now.Servers {
		if i.Report != nil && i.Report.Under != "" {
			return fmt.Sprintf("%s was adopted and still runs under %s, where redfleet cannot reconfigure it; restart each such unit "+
				"manually once to move it to redfleet's unit", i.Name(), i.Report.Under)
		}
	}
	return ""
}
