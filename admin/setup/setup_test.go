package setup

import "testing"

func TestOnlySettingsCountAsDifferences(t *testing.T) {
	const current = "# The fleet.\nfleet = \"shop#1\"\n\n# zone = \"a\"\n"
	for text, want := range map[string]bool{
		"# An older comment,\n  # on two lines.\nfleet = \"shop#1\"\n": false,
		"# The fleet.\r\nfleet = \"shop#1\"\r\n":                       false,
		"# The fleet.\nfleet = \"shop#2\"\n":                           true,
		"fleet = \"shop#1\"\n\nzone = \"a\"\n":                         true,
		"# fleet = \"shop#1\"\n":                                       true,
	} {
		if got := differs(text, current); got != want {
			t.Errorf("differs(%q) = %v, want %v", text, got, want)
		}
	}
}
