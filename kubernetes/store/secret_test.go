//go:build e2e

package store

import (
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
)

// api is set once, by TestMain.
var api client.Client

func TestMain(m *testing.M) {
	os.Exit(kube.Main(func(c *kube.Cluster) error {
		config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(c.Dir, "admin.conf"))
		if err != nil {
			return err
		}
		config.Dial, config.QPS = c.Dialer("n1"), -1
		if api, err = client.New(config, client.Options{}); err != nil {
			return err
		}
		if code := m.Run(); code != 0 {
			return fmt.Errorf("the tests ended with exit code %d", code)
		}
		return nil
	}))
}

func newSecret(*testing.T) devconsul.Backend {
	return Secret{Client: api, Meta: metav1.ObjectMeta{Namespace: "default", Name: strings.ToLower(rand.Text())}}
}

func TestBackend(t *testing.T) {
	devconsultest.RunBackend(t, newSecret, func(t *testing.T, test func(*testing.T)) { test(t) })
}

// TestConformance runs the suite that real Consul passes.
func TestConformance(t *testing.T) {
	const interval = 50 * time.Millisecond
	s, _ := devconsultest.Open(t, newSecret(t), devconsul.Options{MinInterval: interval})
	web := httptest.NewServer(s.Handler())
	t.Cleanup(func() { s.Close(); web.Close() })
	address := web.Listener.Addr().String()
	consultest.Run(t, func(t *testing.T) *consul.Client { return devconsultest.Client(t, consul.Options{Address: address}) },
		consultest.Options{Address: address, TTL: time.Minute, Interval: interval})
}
