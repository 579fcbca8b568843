package scaling

import "fmt"

// unmoved returns a refusal if an adopted instance still runs under its old unit. It receives no
// commands there, so it could neither meet new instances nor be stopped.
func (v view) unmoved() string {
	for _, i := range v.now.Servers {
		if i.Report != nil && i.Report.Under != "" {
			return fmt.Sprintf("%s was adopted and still runs under %s, where it is told nothing; restart each such unit by hand once, which moves it to redfleet's", i.Name(), i.Report.Under)
		}
	}
	return ""
}
