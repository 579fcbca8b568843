package scaling

import "fmt"

// unmoved: an adopted instance is told nothing until it has moved, so it would meet no newcomer and could not be stopped.
func (v view) unmoved() string {
	for _, i := range v.now.Servers {
		if i.Report != nil && i.Report.Under != "" {
			return fmt.Sprintf("%s was adopted and still runs under %s, where it is told nothing; restart each such unit by hand once, which moves it to redfleet's", i.Name(), i.Report.Under)
		}
	}
	return ""
}
