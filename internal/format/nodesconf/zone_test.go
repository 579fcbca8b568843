package nodesconf

import "testing"

func TestValidZone(t *testing.T) {
	for _, zone := range []string{"", "eu-west-1a", "DC_2.row:3/a", "zürich"} {
		if !ValidZone(zone) {
			t.Errorf("%q is refused", zone)
		}
	}
	for _, r := range " \t\n\x00!\"#$%&'()*+,;<=>?@[]^{|}~\u00a0" { // Go would split a line at the last one
		if zone := "rack" + string(r) + "1"; ValidZone(zone) {
			t.Errorf("%q is accepted", zone)
		}
	}
}
