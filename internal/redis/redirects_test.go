package redis

import "testing"

func TestRedirectsAndProbesAreNotErrors(t *testing.T) {
	var in Info
	EachInfoLine("total_error_replies:17\r\nerrorstat_ASK:count=2\r\nerrorstat_ERR:count=3\r\nerrorstat_MOVED:count=5\r\n"+
		"errorstat_NOAUTH:count=7\r\n", in.parseField)
	if in.Errors != 3 {
		t.Errorf("%d errors, want 3", in.Errors)
	}
}
