package fleet

import (
	"encoding/json"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestOneFormOfAHost checks that host spellings are normalized, including in decoded records.
func TestOneFormOfAHost(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"10.0.0.11": "10.0.0.11", "::ffff:10.0.0.11": "10.0.0.11", "FD00:24::0012": "fd00:24::12", "fd00:24:0:0:0:0:0:12": "fd00:24::12",
		"fe80::1%eth0": "fe80::1%eth0", "N1.Example.com.": "n1.example.com", "n1": "n1", "": "", "010.0.0.1": "010.0.0.1",
	} {
		if got := Host(text); got != want || Host(got) != want {
			t.Errorf("%q is %q, and again %q; want %q", text, got, Host(got), want)
		}
	}
	var r Report
	text := `{"format":1,"node":"n1","address":"FD00::0011","hostname":"N1.shop.","instances":[{"addr":"[FD00::0011]:6379"}]}`
	errtest.Must(t, json.Unmarshal([]byte(text), &r))
	if want := (Addr{Host: "fd00::11", Port: 6379}); r.Address != want.Host || r.Hostname != "n1.shop" || r.Instances[0].Addr != want || r.Node != "n1" {
		t.Errorf("the report was read as %+v", r)
	}
}

func TestAnyAddressLeavesARecordReadable(t *testing.T) {
	t.Parallel()
	for written, want := range map[Addr]Addr{
		{"fd00::1", 6379}: {"fd00::1", 6379}, {"", 6379}: {"", 6379},
		{"10.0.0.7", 0}: {}, {"10.0.0.7", 65536}: {}, {"a]b", 6379}: {},
	} {
		text, err := json.Marshal(SeenInstance{Addr: written})
		errtest.Must(t, err)
		var read SeenInstance
		if err := json.Unmarshal(text, &read); err != nil || read.Addr != want {
			t.Errorf("%s is read as %q (%v), want %q", text, read.Addr, err, want)
		}
	}
}
