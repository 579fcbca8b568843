package storetest

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// S3 starts SeaweedFS with the bucket "backups" and its data in the given directory.
func S3(t testing.TB, directory string) Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "s3-") // socket paths must be short
	errtest.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	id, key, s3 := rand.Text(), rand.Text(), port(t)
	users := redistest.Write(t, dir, "users.json", fmt.Appendf(nil,
		`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, id, key))
	args := []string{"server", "-dir", directory, "-master.dir", dir, "-ip", host, "-ip.bind", host, "-master.telemetry=false", "-master.peers=none",
		"-volume.max=14", "-volume.minFreeSpace=0",
		"-filer.localSocket", dir + "/filer.sock", "-s3", "-s3.localSocket", dir + "/s3.sock", "-s3.config", users, "-s3.port", s3, "-s3.port.iceberg=0"}
	for _, name := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		number := port(t)
		args = append(args, "-"+name, number)
		if service, isGRPC := strings.CutSuffix(name, ".port.grpc"); isGRPC { // no flag moves this socket
			t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%s.sock", service, number)) })
		}
	}
	run(t, dir, removeOld(t), args...)
	client, err := minio.New(net.JoinHostPort(host, s3), &minio.Options{Creds: credentials.NewStaticV4(id, key, ""), MaxRetries: 1})
	errtest.Must(t, err)
	await(t, func(ctx context.Context) error { return client.MakeBucket(ctx, "backups", minio.MakeBucketOptions{}) })
	await(t, func(ctx context.Context) error {
		_, err := client.PutObject(ctx, "backups", "beside", strings.NewReader(strings.Repeat("x", 1<<20)), 1<<20, minio.PutObjectOptions{})
		return err
	})
	w := newWire(t, net.JoinHostPort(host, s3))
	return Server{Where: "s3://backups/redfleet?endpoint=http://" + w.addr, Wire: w, id: id, key: key,
		Access: storage.Access{S3Credentials: redistest.Write(t, dir, "credentials",
			fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", id, key))}}
}

func removeOld(t testing.TB) string {
	t.Helper()
	mod, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	errtest.Must(t, err)
	fetch := exec.CommandContext(t.Context(), filepath.Join(filepath.Dir(string(mod)), ".ci", "fetch", "seaweedfs"))
	fetch.Stderr = os.Stderr
	path, err := fetch.Output()
	errtest.Must(t, err)
	return strings.TrimSpace(string(path))
}
