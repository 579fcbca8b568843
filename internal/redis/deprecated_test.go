package redis

import "testing"

func TestSaysMasterIsReportsMaster(t *testing.T) {
	for role, want := range map[string]bool{"master": true, "slave": false} {
		if i := parseInstance([]any{"role-reported", role}); i.ReportsMaster != want || i.SaysMaster != want {
			t.Errorf("role %s: ReportsMaster = %t and SaysMaster = %t", role, i.ReportsMaster, i.SaysMaster)
		}
	}
}
