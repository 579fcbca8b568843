package storetest

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// The web identity that a Cloud trusts.
const (
	RoleARN  = "arn:aws:iam::000000000000:role/backup"
	Identity = "identity-token"
)

// Cloud is a mock of the instance metadata service and of STS. It also forwards requests with the credentials that it
// has issued to an S3 server, and accepts no others.
type Cloud struct {
	s3 http.Handler

	mu sync.Mutex
	// grants holds the issued credentials by access key, and sources the service that issued each, in order.
	grants  map[string]*grant
	sources []string
	shorten bool
}

type grant struct {
	token   string
	expires time.Time
	// short credentials are accepted once, and that request lasts until they have expired.
	short, used bool
}

// NewCloud returns a Cloud in front of the result of S3.
func NewCloud(s3 Server) *Cloud {
	return &Cloud{grants: map[string]*grant{}, s3: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: s3.addr})
		r.Out.Header.Del("X-Amz-Security-Token")
		r.Out.Header = signer.SignV4(*r.Out, s3.id, s3.key, "", "us-east-1").Header
	}}}
}

// RoleEnv returns the variables that point every source of a role at the Cloud with this URL, or turn it off. They
// select the web identity in tokenFile or, if that is empty, the instance role.
func RoleEnv(cloud, tokenFile string) []string {
	return []string{"AWS_EC2_METADATA_SERVICE_ENDPOINT=" + cloud, "AWS_ENDPOINT_URL_STS=" + cloud,
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=", "AWS_CONTAINER_CREDENTIALS_FULL_URI=",
		"AWS_WEB_IDENTITY_TOKEN_FILE=" + tokenFile, "AWS_ROLE_ARN=" + RoleARN}
}

// ExpireNext makes the next credentials expire during their first request, however fast the host is.
func (c *Cloud) ExpireNext() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shorten = true
}

// Issued returns "instance" or "identity" for each set of credentials that was issued since the last call.
func (c *Cloud) Issued() (sources []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sources, c.sources = c.sources, nil
	return sources
}

func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const roles, session = "/latest/meta-data/iam/security-credentials/", "session"
	switch path := r.URL.Path; {
	case strings.HasPrefix(path, "/backups"):
		c.serveS3(w, r)
	case path == "/latest/api/token" && r.Method == http.MethodPut:
		_, _ = io.WriteString(w, session)
	case strings.HasPrefix(path, roles) && r.Header.Get("X-aws-ec2-metadata-token") != session:
		w.WriteHeader(http.StatusUnauthorized)
	case path == roles:
		_, _ = io.WriteString(w, "backup")
	case path == roles+"backup":
		c.issue(w, "instance", `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Token":%q,"Expiration":%q}`)
	case r.PostFormValue("WebIdentityToken") == Identity && r.PostFormValue("RoleArn") == RoleARN:
		c.issue(w, "identity", `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
</AssumeRoleWithWebIdentityResponse>`)
	default:
		refuse(w, http.StatusForbidden, "AccessDenied")
	}
}

// issue writes new credentials. format takes the access key, the session token and the expiry.
func (c *Cloud) issue(w io.Writer, source, format string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, g := rand.Text(), &grant{token: rand.Text(), expires: time.Now().Add(time.Hour), short: c.shorten}
	if g.short {
		g.expires = time.Now().Add(300 * time.Millisecond)
	}
	c.grants[key], c.sources, c.shorten = g, append(c.sources, source), false
	_, _ = fmt.Fprintf(w, format, key, g.token, g.expires.UTC().Format(time.RFC3339Nano))
}

func (c *Cloud) serveS3(w http.ResponseWriter, r *http.Request) {
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ := strings.Cut(credential, "/")
	var g grant
	c.mu.Lock()
	if issued := c.grants[key]; issued != nil {
		g, issued.used = *issued, true
	}
	c.mu.Unlock()
	switch {
	case g.token == "" || g.token != r.Header.Get("X-Amz-Security-Token"):
		refuse(w, http.StatusForbidden, "InvalidToken")
		return
	case g.short && g.used:
		refuse(w, http.StatusBadRequest, "ExpiredToken")
		return
	case g.short:
		time.Sleep(time.Until(g.expires))
	}
	c.s3.ServeHTTP(w, r)
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}
