//go:build e2e

package scale

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	apiHost      = "198.19.255.1"
	apiURL       = "https://" + apiHost + ":6443"
	storeAddress = "127.0.0.1:8500"
)

// cluster is an API server with the chart and a running operator. It has no controllers and no nodes.
type cluster struct {
	client.Client
	admin *http.Client
	dir   string
	// operator is the operator's process ID.
	operator int
}

// startCluster starts the daemons. It calls abort if one of them exits.
func startCluster(t *testing.T, abort func()) *cluster {
	c := startAPIServer(t, abort)
	c.startOperator(t, abort)
	return c
}

func startAPIServer(t *testing.T, abort func()) *cluster {
	c, token := &cluster{dir: t.TempDir()}, rand.Text()
	key, err := keyutil.MakeEllipticPrivateKeyPEM()
	errtest.Must(t, err)
	keyFile, tokenFile := c.write(t, "accounts.key", string(key)), c.write(t, "tokens", token+",admin,admin,system:masters")
	t.Setenv("GOGC", "400") // trades memory for CPU
	start(t, abort, "etcd", "--data-dir="+filepath.Join(c.dir, "etcd"), "--logger=zap")
	start(t, abort, filepath.Join(kube.Binaries(), "kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", "--cert-dir="+c.dir,
		"--advertise-address="+apiHost, "--bind-address="+apiHost, "--service-cluster-ip-range=198.18.0.0/16",
		"--authorization-mode=RBAC", "--token-auth-file="+tokenFile, "--service-account-issuer="+apiURL,
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile)
	kubeconfig, config := c.kubeconfig(t, "admin", token), &rest.Config{}
	errtest.Must(t, await(t.Context(), 200*time.Millisecond, func() (err error) {
		if config, err = clientcmd.BuildConfigFromFlags("", kubeconfig); err != nil { // the certificate comes later
			return err
		}
		if c.admin, err = rest.HTTPClientFor(config); err == nil {
			_, err = get(t.Context(), c.admin, apiURL+"/readyz")
		}
		return err
	}))
	helm(t, "install", "--create-namespace", "--kubeconfig="+kubeconfig)
	types := apiruntime.NewScheme()
	v1alpha1.AddToScheme(types)
	errtest.Must(t, scheme.AddToScheme(types))
	config.QPS = -1
	c.Client, err = client.New(config, client.Options{Scheme: types})
	errtest.Must(t, err)
	return c
}

func (c *cluster) startOperator(t *testing.T, abort func()) {
	token, err := c.token(t.Context(), "redfleet", "redfleet", authenticationv1.TokenRequestSpec{})
	errtest.Must(t, err)
	t.Setenv("GOGC", "")
	c.operator = start(t, abort, "../../bin/image/"+runtime.GOARCH+"/redfleet-operator", "--image=redfleet", "--namespace=redfleet",
		"--store-address="+storeAddress, "--kubeconfig="+c.kubeconfig(t, "operator", token))
}

func (c *cluster) write(t *testing.T, name, text string) (path string) {
	path = filepath.Join(c.dir, name)
	errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *cluster) kubeconfig(t *testing.T, name, token string) (path string) {
	return c.write(t, name, fmt.Sprintf(`
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: {token: %q}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: apiserver.crt}}]
`, token, apiURL))
}

// token returns a token of a ServiceAccount.
func (c *cluster) token(ctx context.Context, namespace, name string, spec authenticationv1.TokenRequestSpec) (string, error) {
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	request := &authenticationv1.TokenRequest{Spec: spec}
	err := c.SubResource("token").Create(ctx, account, request)
	return request.Status.Token, err
}

// awaitObject waits until an object exists, and reads it.
func (c *cluster) awaitObject(ctx context.Context, namespace, name string, into client.Object) error {
	return await(ctx, 500*time.Millisecond, func() error {
		return c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, into)
	})
}

var requestCounter = regexp.MustCompile(`(?m)^apiserver_request_total\{.*,resource="(\w+)".*,verb="(\w+)".*\} (\S+)$`)

// requests returns the API server's own count of all clients' reads, and of their writes by resource.
func (c *cluster) requests(t *testing.T) (reads float64, writes map[string]float64) {
	text, err := get(t.Context(), c.admin, apiURL+"/metrics")
	errtest.Must(t, err)
	writes = map[string]float64{}
	for _, m := range requestCounter.FindAllStringSubmatch(text, -1) {
		count, err := strconv.ParseFloat(m[3], 64)
		errtest.Must(t, err)
		if verb := m[2]; verb == "GET" || verb == "LIST" || verb == "WATCH" {
			reads += count
		} else {
			writes[m[1]] += count
		}
	}
	return reads, writes
}

func get(ctx context.Context, via *http.Client, url string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := via.Do(r)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return string(text), err
}
