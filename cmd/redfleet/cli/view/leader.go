package view

import (
	"fmt"
	"io"

	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Leader writes a warning if there is no leading coordinator or the coordinators are halted.
func Leader(w io.Writer, st fleetstatus.Status, s Style) error {
	if st.Halted != "" {
		if _, err := fmt.Fprintln(w, "\n"+s.warn("the coordinators are halted")+": "+st.Halted); err != nil {
			return err
		}
	}
	if st.Leader == nil || *st.Leader != "" {
		return nil
	}
	_, err := fmt.Fprintln(w, "\n"+s.warn("no coordinator is leader")+": running groups still serve and fail over, but new groups and "+
		"operations wait for a leader")
	return err
}
