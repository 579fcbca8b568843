package data

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
)

func TestImportTellsFilesFromHosts(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"appendonlydir", "old.data", "2026-12-27T03:00"} {
		must(t, os.Mkdir(dir, 0o700))
	}
	for want, all := range map[bool]string{
		true: "dump.rdb DUMP.RDB shard* ./x ../x /x ~/x - appendonly.aof appendonly.aof.manifest " +
			"dump.rdb.gz dump.rdb.1 dump.rdb.old dump.rdb-monday data.tar.zst data.tgz " +
			"backups/dump backups/ old.data/dump appendonlydir 2026-12-27T03:00",
		false: "cache cache:6379 cache.example.com cache.rdb.example.com 10.0.0.1 10.0.0.1/mymaster " +
			"[::1]:6379 app@cache " +
			"s1:26379/mymaster s1.example.com/mymaster localhost/mymaster cache/0 redis://appendonlydir",
	} {
		for from := range strings.FieldsSeq(all) {
			if got, err := new(importFlags).namesAFile(from); got != want || err != nil {
				t.Errorf("%s: is a file: %v, %v", from, got, err)
			}
		}
	}
	if _, err := (&importFlags{cutOver: true}).namesAFile("appendonlydir"); err == nil {
		t.Error("a name that can be both is not refused")
	}
	must(t, os.Mkdir("redis", 0o700))
	if _, err := new(importFlags).namesAFile("redis"); err == nil {
		t.Error("a directory with the name of a host is not refused")
	}
}

func TestImportTLSFlags(t *testing.T) {
	ca := consultest.NewAuthority(t)
	cert, key := ca.Issue("client", x509.ExtKeyUsageClientAuth)
	f := importFlags{from: "rediss://127.0.0.1", caFile: ca.File, clientCert: cert, clientKey: key, serverName: "cache"}
	from, err := f.source()
	must(t, err)
	pair, _ := from.TLS.GetClientCertificate(nil)
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{
		Roots: from.TLS.RootCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}); err != nil || from.TLS.ServerName != "cache" {
		t.Errorf("server name %q, certificate: %v", from.TLS.ServerName, err)
	}
	for want, f := range map[string]importFlags{
		"rediss://":     {from: "127.0.0.1", clientCert: cert, clientKey: key},
		"--client-cert": {from: "rediss://127.0.0.1", clientKey: key},
	} {
		if _, err := f.source(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error with %q, got %v", want, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
