package fleet

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// The kinds of stores for backups.
const (
	StoreDirectory = "folder"
	StoreS3        = "s3"
	StoreSSH       = "ssh"
)

// StoreAddress is where backups are kept.
type StoreAddress struct {
	Kind string
	// Path is the local or remote directory, or the S3 key prefix without surrounding slashes.
	Path string
	// Host is host:port of the ssh server, or S3's endpoint, which is empty for Amazon's own.
	Host string
	User string
	// Bucket and Region apply to S3. Plain is set for an HTTP endpoint.
	Bucket, Region string
	Plain          bool
}

const storeForms = "use /directory, s3://bucket/prefix or ssh://user@host/directory"

// ParseStore parses a backup store's path or URL. Errors never quote a part that could be secret.
func ParseStore(text string) (StoreAddress, error) {
	text = strings.TrimSpace(text)
	scheme, rest, isURL := strings.Cut(text, "://")
	switch scheme = strings.ToLower(scheme); {
	case text == "":
		return StoreAddress{}, errors.New("no store is specified; " + storeForms)
	case strings.HasPrefix(text, "/"):
		return StoreAddress{Kind: StoreDirectory, Path: path.Clean(text)}, nil
	case !isURL:
		return StoreAddress{}, errors.New("the store is neither an absolute path nor a URL; " + storeForms)
	case scheme == "file" && strings.HasPrefix(rest, "/"):
		return ParseStore(rest)
	case scheme == "http" || scheme == "https":
		return StoreAddress{}, errors.New("the store is a web address; for an S3 server, use s3://bucket/prefix?endpoint=https://host")
	case scheme != StoreS3 && scheme != StoreSSH && scheme != "sftp":
		return StoreAddress{}, errors.New("the store URL has an unsupported scheme; " + storeForms)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || strings.Contains(text, "#"):
		return StoreAddress{}, errors.New("the store URL is invalid; " + storeForms + ", without a password")
	case scheme == StoreS3:
		return parseS3(u)
	}
	return parseSSH(u)
}

func parseS3(u *url.URL) (StoreAddress, error) {
	const noSecret = "the store URL contains credentials, which anyone who reads the spec would see; put them in an AWS credentials file"
	if u.User != nil {
		return StoreAddress{}, errors.New(noSecret)
	}
	if strings.Contains(u.Host, ":") {
		return StoreAddress{}, errors.New("s3:// must be followed by the bucket, not the server; use s3://bucket/prefix?endpoint=https://host:port")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil || slices.ContainsFunc(slices.Collect(maps.Keys(query)), func(k string) bool { return k != "endpoint" && k != "region" }) {
		return StoreAddress{}, errors.New("the store URL accepts only ?endpoint=https://host&region=name; credentials belong in a file")
	}
	a := StoreAddress{Kind: StoreS3, Bucket: u.Host, Path: strings.Trim(path.Clean("/"+u.Path), "/"), Region: query.Get("region")}
	endpoint := query.Get("endpoint")
	if endpoint == "" {
		return a, nil
	}
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	e, err := url.Parse(endpoint)
	switch {
	case err == nil && e.User != nil:
		return StoreAddress{}, errors.New(noSecret)
	case err != nil || e.Hostname() == "" || e.Scheme != "http" && e.Scheme != "https" || strings.Trim(e.Path, "/") != "" || e.RawQuery != "":
		return StoreAddress{}, errors.New("the store endpoint must be https://host or https://host:port; the bucket comes after s3://")
	}
	a.Host, a.Plain = e.Host, e.Scheme == "http"
	return a, nil
}

func parseSSH(u *url.URL) (StoreAddress, error) {
	if _, has := u.User.Password(); has {
		return StoreAddress{}, errors.New("the store URL contains a password, which anyone who reads the spec would see; redfleet " +
			"authenticates with an SSH key")
	}
	if u.User.Username() == "" || u.Path == "" || u.RawQuery != "" {
		return StoreAddress{}, errors.New("the store URL must be ssh://user@host/directory or ssh://user@host:port/directory")
	}
	port := u.Port()
	port = cmp.Or(port, "22")
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return StoreAddress{}, fmt.Errorf("the store URL has the invalid port %s; use 1 to 65535", port)
	}
	return StoreAddress{Kind: StoreSSH, User: u.User.Username(), Host: net.JoinHostPort(u.Hostname(), port), Path: path.Clean(u.Path)}, nil
}
