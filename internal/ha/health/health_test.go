package health

import "testing"

// TestMasterFlags checks that a master that only refuses SUBSCRIBE counts as reached (hazard S26).
func TestMasterFlags(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		flags string
		full  bool
		want  string
	}{
		"full and disconnected":          {"master,disconnected", true, "master"},
		"disconnected, with free memory": {"master,disconnected", false, "master,disconnected"},
		"full and down":                  {"s_down,master,disconnected", true, "s_down,master,disconnected"},
	} {
		if got := MasterFlags(tc.flags, tc.full); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
