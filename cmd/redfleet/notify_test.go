package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestNotifyTest(t *testing.T) {
	t.Parallel()
	got := make(chan string, 4)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- string(body)
	}))
	defer hook.Close()
	const head = "fleet = \"shop\"\nname = \"c1\"\n"
	config := file(t, "coordinator.toml", head+fmt.Sprintf(`
[[notify]]
name = "chat"
url = %q
kinds = ["failover"]
[[notify]]
name = "pager"
command = ["sh", "-c", "echo no such team >&2; exit 3"]
`, hook.URL))
	redfleet(t, "notify", "test", "--config", config).want(t, exitOther, "ok      chat\nfailed  pager: sh: exit status 3: no such team\n", "")
	if body := <-got; !strings.Contains(body, `"kind":"test"`) || !strings.Contains(body, `"text":"shop: this is a test of the receiver chat`) {
		t.Errorf("the webhook got %s", body)
	}
	redfleet(t, "notify", "test", "chat", "--config", config, "-o", "json").want(t, exitGood, `"taken": true`, "")
	redfleet(t, "notify", "test", "pagr", "--config", config).want(t, exitUsage, "", `only chat, pager; did you mean "pager"?`)
	redfleet(t, "notify", "test", "--config", file(t, "none.toml", head)).want(t, exitOther, "", "has no receiver")
}
