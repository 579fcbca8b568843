package store

// capture-secrets copies this file into kubernetes/store of a release.

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
)

// apiServer keeps the last version of each Secret that it is given.
type apiServer struct {
	client.Client
	secrets map[string]*corev1.Secret
}

func (a *apiServer) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if a.secrets[key.Name] == nil {
		return apierrors.NewNotFound(corev1.Resource("secrets"), key.Name)
	}
	a.secrets[key.Name].DeepCopyInto(into.(*corev1.Secret))
	return nil
}

func (a *apiServer) Create(_ context.Context, s client.Object, _ ...client.CreateOption) error {
	s.SetResourceVersion("1")
	a.secrets[s.GetName()] = s.(*corev1.Secret).DeepCopy()
	return nil
}

func (a *apiServer) Update(ctx context.Context, s client.Object, _ ...client.UpdateOption) error {
	return a.Create(ctx, s)
}

func (a *apiServer) Patch(ctx context.Context, s client.Object, _ client.Patch, _ ...client.PatchOption) error {
	return a.Create(ctx, s)
}

func TestCaptureSecrets(t *testing.T) {
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	archive, err := os.ReadFile("consul.txt")
	must(nil, err)
	header := regexp.MustCompile(`(?m)^-- (.+)\.value \S+ text --\n`)
	files, contents := map[string]string{}, header.Split(string(archive), -1)[1:]
	for i, fields := range header.FindAllStringSubmatch(string(archive), -1) {
		files[fields[1]] = strings.TrimSuffix(contents[i], "\n")
	}

	api := &apiServer{secrets: map[string]*corev1.Secret{}}
	_, _, err = Certificate(ctx, api, client.ObjectKey{Namespace: "redfleet", Name: "gateway"}, "redfleet-operator.redfleet.svc")
	must(nil, err)

	backend := Secret{Client: api, Meta: metav1.ObjectMeta{Namespace: "default", Name: "shop-state"}}
	server, err := devconsul.Open(ctx, backend, devconsul.Options{NoChecks: true})
	must(nil, err)
	put := func(path, body string) []byte {
		reply := httptest.NewRecorder()
		server.Handler().ServeHTTP(reply, httptest.NewRequest(http.MethodPut, "/v1/"+path, strings.NewReader(body)))
		if reply.Code != http.StatusOK {
			t.Fatalf("%s: %s", path, reply.Body)
		}
		return reply.Body.Bytes()
	}
	for key, value := range files {
		put("kv/"+key, value)
	}
	put("agent/service/register", `{"ID": "shop-n1", "Name": "shop", "Address": "192.0.2.1", "Port": 6379, "Tags": ["master"],
		"Meta": {"node": "n1"}, "Checks": [{"CheckID": "role", "Name": "role", "HTTP": "http://127.0.0.1:1/role", "Interval": "1h"}]}`)
	var session struct{ ID string }
	must(nil, json.Unmarshal(put("session/create", `{"Name": "n1", "TTL": "1h", "Behavior": "delete"}`), &session))
	put("kv/locked?flags=6&acquire="+session.ID, "n1")
	server.Close()

	text, err := json.MarshalIndent(api.secrets, "", "  ")
	must(nil, err)
	must(nil, os.WriteFile("secrets.json", append(text, '\n'), 0o644))
}
