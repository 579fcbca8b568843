package data

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestImportDistinguishesFilesFromHosts(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"appendonlydir", "old.data", "2026-12-27T03:00"} {
		errtest.Must(t, os.Mkdir(dir, 0o700))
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
			if got, err := new(ImportRequest).namesAFile(from); got != want || err != nil {
				t.Errorf("%s: is a file: %v, %v", from, got, err)
			}
		}
	}
	if _, err := (&ImportRequest{CutOver: true}).namesAFile("appendonlydir"); err == nil {
		t.Error("a name that can be both is not refused")
	}
	errtest.Must(t, os.Mkdir("redis", 0o700))
	if _, err := new(ImportRequest).namesAFile("redis"); err == nil {
		t.Error("a directory with the name of a host is not refused")
	}
}

func TestImportTLSFlags(t *testing.T) {
	ca := consultest.NewAuthority(t)
	cert, key := ca.Issue("client", x509.ExtKeyUsageClientAuth)
	f := ImportRequest{From: "rediss://127.0.0.1", CAFile: ca.File, ClientCert: cert, ClientKey: key, ServerName: "cache"}
	from, err := f.source()
	errtest.Must(t, err)
	pair, _ := from.TLS.GetClientCertificate(nil)
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{
		Roots: from.TLS.RootCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}); err != nil || from.TLS.ServerName != "cache" {
		t.Errorf("server name %q, certificate: %v", from.TLS.ServerName, err)
	}
	for want, f := range map[string]ImportRequest{
		"rediss://":     {From: "127.0.0.1", ClientCert: cert, ClientKey: key},
		"--client-cert": {From: "rediss://127.0.0.1", ClientKey: key},
	} {
		if _, err := f.source(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error with %q, got %v", want, err)
		}
	}
}
