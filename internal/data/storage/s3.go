package storage

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// partSize is the largest upload sent in one request. It is buffered in memory for retries.
const partSize = 80 << 20

// bucket is a store in S3.
type bucket struct {
	client    minio.Core
	transport *http.Transport
	name      string
	// prefix is empty or ends with a slash.
	prefix string
	// login names the source of the credentials.
	login string
	// inRegion is set while the region is only a guess from the environment. It returns a client for another region.
	inRegion func(string) (minio.Core, error)
}

func newBucket(a fleet.StoreAddress, access Access) (*bucket, error) {
	creds, login, err := s3Login(access)
	if err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(!a.Plain)
	if err != nil {
		return nil, err
	}
	inRegion := func(region string) (minio.Core, error) {
		client, err := minio.NewCore(cmp.Or(a.Host, "s3.amazonaws.com"),
			&minio.Options{Creds: creds, Secure: !a.Plain, Region: region, Transport: transport, MaxRetries: 3})
		if err != nil {
			return minio.Core{}, err
		}
		// The library would use the dual-stack name for any AWS endpoint, and a VPC endpoint does not serve that.
		client.SetS3EnableDualstack(a.Host == "" || strings.Contains(a.Host, "dualstack"))
		return *client, nil
	}
	b := &bucket{transport: transport, name: a.Bucket, prefix: strings.TrimPrefix(a.Path+"/", "/"), login: login}
	region := cmp.Or(a.Region, s3utils.GetRegionFromURL(url.URL{Host: a.Host}))
	if guess := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")); region == "" && guess != "" {
		region, b.inRegion = guess, inRegion
	}
	b.client, err = inRegion(region)
	return b, err
}

// s3Login returns the credentials, and names their source.
func s3Login(access Access) (_ *credentials.Credentials, from string, _ error) {
	if !access.S3Role {
		return s3Credentials(access.S3Credentials)
	}
	r := newRole(access.roleTransport)
	return credentials.New(r), r.name, nil
}

// s3Credentials loads static credentials only. The library's loader would also run commands and
// query servers.
func s3Credentials(file string) (_ *credentials.Credentials, from string, _ error) {
	profile := "default"
	if file == "" {
		if id, key := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"); id != "" && key != "" {
			return credentials.NewStaticV4(id, key, os.Getenv("AWS_SESSION_TOKEN")), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", nil
		}
		profile = cmp.Or(os.Getenv("AWS_PROFILE"), profile)
		file = cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join("/", os.Getenv("HOME"), ".aws", "credentials"))
		if _, err := os.Stat(file); err != nil { //nolint:gosec // the user's own
			return nil, "", fmt.Errorf("no S3 credentials found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or create %s, or set "+
				"REDFLEET_S3_ROLE=true to use this host's role; for a coordinator, set s3_credentials_file or s3_role under [backup] in coordinator.toml", file)
		}
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, "", fmt.Errorf("reading the S3 credentials: %w", err)
	}
	keys := section(string(text), profile)
	id, key := keys["aws_access_key_id"], keys["aws_secret_access_key"]
	if id == "" || key == "" {
		return nil, "", fmt.Errorf("%s has no keys under [%s]; add the lines aws_access_key_id = … and aws_secret_access_key = …", file, profile)
	}
	return credentials.NewStaticV4(id, key, keys["aws_session_token"]), file, nil
}

// section parses one profile of an AWS credentials file. Lines before the first header belong to
// the default profile, so a file of shell variables also works.
func section(text, name string) map[string]string {
	keys, in := map[string]string{}, "default"
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimSpace(line)
		if head, is := strings.CutPrefix(line, "["); is {
			in, _, _ = strings.Cut(head, "]")
		} else if key, value, is := strings.Cut(strings.TrimPrefix(line, "export "), "="); is && strings.TrimSpace(in) == name {
			keys[strings.ToLower(strings.TrimSpace(key))] = strings.Trim(value, " \t\"'")
		}
	}
	return keys
}

// advise adds a suggested fix to an S3 error.
func (b *bucket) advise(err error) error {
	var response minio.ErrorResponse
	var certificate *tls.CertificateVerificationError
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err // without the request's long URL
	}
	switch {
	case err == nil:
		return nil
	case errors.As(err, &certificate):
		return fmt.Errorf("%w; add the store's CA to this host's trusted certificates, or set SSL_CERT_FILE", err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w; use http:// in the endpoint", err)
	case request != nil, unreachable(err):
		return fmt.Errorf("%w; %s", err, checkHostAdvice)
	case !errors.As(err, &response):
		return err
	}
	switch response.Code {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "InvalidObjectState":
		return ErrArchived
	case "NoSuchBucket":
		return fmt.Errorf("bucket %s does not exist; check the name, or create it for a new store", b.name)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return fmt.Errorf("the credentials were rejected (%s); check the keys in %s", response.Code, b.login)
	case "AccessDenied":
		return fmt.Errorf("access denied; check that the credentials in %s are correct and have list, read, write and delete permissions on the bucket", b.login)
	case "RequestTimeTooSkewed":
		return errors.New("the clocks of this host and the store are too far apart; synchronize them")
	}
	if response.StatusCode >= http.StatusInternalServerError || strings.Contains(response.Code, "Quota") {
		return fmt.Errorf("server error (%s: %w); check the server's free space and log", response.Code, err)
	}
	return fmt.Errorf("the server rejected the request (%s: %w); check the endpoint and region", response.Code, err)
}

// check lists the prefix. Unlike HEAD, this works with credentials restricted to a prefix and
// returns a reason on failure. The first call, from Open, also corrects a region that the store rejects.
func (b *bucket) check(ctx context.Context) (err error) {
	inRegion := b.inRegion
	if inRegion != nil {
		b.inRegion = nil
	}
	wrongRegion := []string{"PermanentRedirect", "AuthorizationHeaderMalformed", "InvalidRegion", "InvalidRegionName"}
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix, MaxKeys: 1}) {
		response := minio.ToErrorResponse(o.Err)
		if inRegion == nil || response.Region == "" && !slices.Contains(wrongRegion, response.Code) {
			return b.advise(o.Err)
		}
		if b.client, err = inRegion(response.Region); err != nil { // without a region, the library asks for it
			return err
		}
		return b.check(ctx)
	}
	return ctx.Err()
}

// progressReader resets the inactivity timer as the library uploads data.
type progressReader struct{ pulse *idleTimer }

func (p progressReader) Read(sent []byte) (int, error) {
	p.pulse.reset()
	return len(sent), nil
}

func (b *bucket) put(ctx context.Context, name string, content *putReader, size int64) error {
	// Some servers would create a missing bucket on upload.
	if err := b.check(ctx); err != nil {
		return err
	}
	_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, content, size, minio.PutObjectOptions{
		ContentType: "application/octet-stream", PartSize: partSize, SendContentMd5: true, DisableContentSha256: true, Progress: progressReader{content.pulse}})
	return b.advise(err)
}

// rehearsePut uploads an object with a wrong checksum, and returns nil if the server rejects it only for that. A server
// checks permissions first, and stores nothing: a real object would stay as a version, which Object Lock may protect.
func (b *bucket) rehearsePut(ctx context.Context, name string) error {
	const wrongMD5 = "AAAAAAAAAAAAAAAAAAAAAA=="
	if err := b.check(ctx); err != nil {
		return err
	}
	_, err := b.client.PutObject(ctx, b.name, b.prefix+name, strings.NewReader(testContent), int64(len(testContent)),
		wrongMD5, "", minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true})
	if code := minio.ToErrorResponse(err).Code; code == "BadDigest" || code == "InvalidDigest" {
		return nil
	}
	return cmp.Or(err, errors.New("the server ignores checksums"))
}

func (b *bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if code := minio.ToErrorResponse(err).Code; code != "" && code != "NoSuchKey" && code != "NoSuchBucket" {
		return nil, unreadableError{b.advise(err)}
	}
	return body, b.advise(err)
}

func (b *bucket) list(ctx context.Context, dir string, found func(Object)) error {
	below := strings.TrimPrefix(path.Join(b.prefix, dir)+"/", "/")
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: below, Recursive: true}) {
		if o.Err != nil {
			return b.advise(o.Err)
		}
		if !strings.HasSuffix(o.Key, "/") { // skip directory markers
			cold := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
			found(Object{Name: strings.TrimPrefix(o.Key, b.prefix), Size: o.Size, Written: o.LastModified, Cold: cold})
		}
	}
	return ctx.Err() // the listing ends silently on cancellation
}

func (b *bucket) remove(ctx context.Context, name string) error {
	if err := b.advise(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (b *bucket) close() { b.transport.CloseIdleConnections() }
