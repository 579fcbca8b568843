package operator

// capture-secrets copies this file into the operator of a release.

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
	"github.com/redfleet/redfleet/kubernetes/store"
)

func TestCaptureSecrets(t *testing.T) {
	ctx, dir := t.Context(), os.Getenv("FIXTURES")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	archive := func(name string) map[string]string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		must(nil, err)
		header := regexp.MustCompile(`(?m)^-- (.+?)(?:\.value)? \S+ text --\n`)
		files, contents := map[string]string{}, header.Split(string(text), -1)[1:]
		for i, fields := range header.FindAllStringSubmatch(string(text), -1) {
			files[fields[1]] = strings.TrimSuffix(contents[i], "\n")
		}
		return files
	}

	// The operator takes over the fleet's key as one that a user has restored.
	api := fake.NewClientBuilder().WithObjects(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "shop-key"},
		Data:       map[string][]byte{fleetKeyFile: []byte(archive("directory.txt")["shop/fleet.key"])},
	}).Build()
	_, ca, err := store.Certificate(ctx, api, client.ObjectKey{Namespace: "redfleet", Name: "gateway"}, "redfleet-operator.redfleet.svc")
	must(nil, err)
	p := &pass{operator: &operator{cached: api, live: api, secrets: secrets{cached: api, live: api}, ca: ca}}
	p.g.RedisGroup = &v1alpha1.RedisGroup{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "shop"}}
	must(p.ensureKey(ctx))
	must(p.recordBackupOwner(ctx))

	server, err := devconsul.Open(ctx, store.Secret{Client: api, Meta: p.g.retainedMeta("shop-state")}, devconsul.Options{NoChecks: true})
	must(nil, err)
	put := func(path, body string) []byte {
		reply := httptest.NewRecorder()
		server.Handler().ServeHTTP(reply, httptest.NewRequest(http.MethodPut, "/v1/"+path, strings.NewReader(body)))
		if reply.Code != http.StatusOK {
			t.Fatalf("%s: %s", path, reply.Body)
		}
		text, _ := io.ReadAll(reply.Body)
		return text
	}
	for key, value := range archive("consul.txt") {
		put("kv/"+key, value)
	}
	put("agent/service/register", `{"ID": "shop-n1", "Name": "shop", "Address": "192.0.2.1", "Port": 6379, "Tags": ["master"],
		"Meta": {"node": "n1"}, "Checks": [{"CheckID": "role", "Name": "role", "HTTP": "http://127.0.0.1:1/role", "Interval": "1h"}]}`)
	var session struct{ ID string }
	must(nil, json.Unmarshal(put("session/create", `{"Name": "n1", "TTL": "1h", "Behavior": "delete"}`), &session))
	put("kv/locked?flags=6&acquire="+session.ID, "n1")
	server.Close()

	var all corev1.SecretList
	must(nil, api.List(ctx, &all))
	text, err := json.MarshalIndent(all.Items, "", "  ")
	must(nil, err)
	must(nil, os.WriteFile(filepath.Join(dir, "secrets.json"), append(text, '\n'), 0o644))
}
