package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestRedactResource(t *testing.T) {
	var resource map[string]any
	errtest.Must(t, json.Unmarshal([]byte(`{
		"metadata": {"managedFields": [{"f:hidden": {}}], "annotations": {"redfleet.io/restartedAt": "kept1",
			"kubectl.kubernetes.io/last-applied-configuration": "hidden"}},
		"spec": {"image": "kept2",
			"podTemplate": {"metadata": {"annotations": {"name": "hidden"}}, "spec": {"terminationGracePeriodSeconds": 600,
				"containers": [{"name": "kept3", "args": ["hidden"], "env": [{"name": "kept4", "value": 987654}]}]}},
			"proxyTemplate": {"spec": {"containers": [{"env": [{"value": "hidden"}]}]}},
			"config": {"maxmemory": 2000000000, "requirepass": 987654, "hidden-name": ["hidden"], "save": ["60 1"]},
			"modules": ["kept6", "search hidden"],
			"users": [{"name": "kept7", "keys": ["~hidden"], "channels": ["&hidden"], "commands": [">hidden"]}],
			"inheritedMetadata": {"annotations": {"a": "hidden"}}, "external": {"annotations": {"a": "hidden"}},
			"backup": {"url": "s3://kept8?endpoint=https://hidden"}, "init": {"import": {"from": "redis://:hidden@kept9"}}},
		"status": {"conditions": [{"message": "invalid value \"hidden\""}]}}`), &resource))
	got := redactResource(resource)
	if regexp.MustCompile(`hidden|987654`).MatchString(got) || strings.Count(got, "kept") != 8 {
		t.Errorf("want nothing hidden, and 8 times kept:\n%s", got)
	}
	for _, want := range []string{": 600", ": 2000000000", `"60 1"`} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is missing:\n%s", want, got)
		}
	}
}

func TestLinesAbout(t *testing.T) {
	const own = `level=info msg=elected resource=prod/shop
level=info msg=setting pod=prod/shop-proxy-7d9c5b6f4-x2x4z
level=ERROR msg="Reconciler error" namespace=prod name=shop reconcileID=1
`
	const others = `level=info msg=elected resource=prod/shop-restored
level=info msg=elected resource=preprod/shop
level=info msg=setting pod=prod/shop-restored-proxy-7d9c5b6f4-x2x4z
level=ERROR msg="Reconciler error" namespace=test name=shop reconcileID=1
`
	got := linesAbout("prod", "shop", others+own+`msg="key \"cart:1\"" resource=prod/shop`)
	if want := own + `msg="key [removed]" resource=prod/shop`; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
