package consul

import "testing"

func TestRequire(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{
		"1.8.7": false, "1.13.9+ent": false, "0.20.0": false, "1.14.0": true, "1.20.1-dev": true, "2.0.0": true, "": true, "unknown": true,
	} {
		if err := (Self{Version: version}).Require(MinVersion); (err == nil) != want {
			t.Errorf("%q: %v", version, err)
		}
	}
}
