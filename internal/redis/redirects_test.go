package redis

import "testing"

func TestRedirectsAreNoErrors(t *testing.T) {
	var in Info
	eachInfoLine("total_error_replies:10\r\nerrorstat_ASK:count=2\r\nerrorstat_ERR:count=3\r\nerrorstat_MOVED:count=5\r\n", in.parseField)
	if in.Errors != 3 {
		t.Errorf("%d errors, want 3", in.Errors)
	}
}
