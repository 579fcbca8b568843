package kube

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// volumesPerNode is enough for all tests of a package, since a released volume is not used again.
const volumesPerNode = 130

const storageClass = `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
`

const localVolume = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s}
spec:
  storageClassName: local
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/lib/volumes/%[1]s}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[2]s]}]}]
`

// createVolumes creates the default storage class and its volumes, which have names such as n1-7.
func (c *Cluster) createVolumes(ctx context.Context) error {
	manifest := []byte(storageClass)
	for _, node := range Nodes() {
		for i := range volumesPerNode {
			name := fmt.Sprintf("%s-%d", node, i)
			if err := os.MkdirAll(c.VolumeDir(name), 0o755); err != nil {
				return err
			}
			manifest = fmt.Appendf(manifest, localVolume, name, node)
		}
	}
	return c.Apply(ctx, string(manifest), "--server-side", "--validate=false")
}

// checkVolumesAvailable fails while volumes are pending. The scheduler would avoid their node, and put two members on another.
func (c *Cluster) checkVolumesAvailable(ctx context.Context) error {
	phases, err := c.Kubectl(ctx, "get", "persistentvolumes", "--output=jsonpath={.items[*].status.phase}")
	if pending := strings.Count(phases, "Pending"); pending > 0 {
		return fmt.Errorf("%d volumes are pending", pending)
	}
	return err
}

// VolumeDir returns the directory of a PersistentVolume on the host.
func (c *Cluster) VolumeDir(name string) string {
	node, _, _ := strings.Cut(name, "-")
	return c.path(node, "lib", "volumes", name)
}

// CloneVolume creates a PersistentVolume with a copy of another's files, as a snapshot would.
func (c *Cluster) CloneVolume(ctx context.Context, name string) (clone string, err error) {
	node, _, _ := strings.Cut(name, "-")
	clone = node + "-" + strings.ToLower(rand.Text()[:8])
	if err := run(ctx, "cp", "--archive", c.VolumeDir(name), c.VolumeDir(clone)); err != nil {
		return "", err
	}
	return clone, c.Apply(ctx, fmt.Sprintf(localVolume, clone, node))
}

// WipeVolume deletes all files on a PersistentVolume.
func (c *Cluster) WipeVolume(name string) error {
	if filepath.Base(name) != name {
		return fmt.Errorf("%q is not the name of a volume", name)
	}
	entries, err := os.ReadDir(c.VolumeDir(name))
	for _, entry := range entries {
		if err := os.RemoveAll(filepath.Join(c.VolumeDir(name), entry.Name())); err != nil {
			return err
		}
	}
	return err
}
