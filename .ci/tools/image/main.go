// Image packs static binaries into a container image, without a base image or a container engine.
//
//	image -name NAME:TAG -o ARCHIVE DIR...
//
// Each directory is named after an architecture, such as amd64, and contains redfleet and redfleet-operator. The
// archive is an OCI image layout, and depends only on the name and the contents of the binaries.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// user is the user and group of the stock Redis and Valkey images, with which this image shares volumes.
const user = 999

func main() {
	imageName := flag.String("name", "", "the image's `name`, with a tag")
	output := flag.String("o", "", "the `file` to write")
	flag.Parse()
	data, err := pack(*imageName, flag.Args())
	if err == nil {
		err = os.WriteFile(*output, data, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// pack returns the archive of an index with one image for each directory.
func pack(imageName string, dirs []string) ([]byte, error) {
	if _, err := name.NewTag(imageName, name.StrictValidation); err != nil {
		return nil, fmt.Errorf("the name %q is not REGISTRY/REPOSITORY:TAG: %w", imageName, err)
	}
	if len(dirs) == 0 {
		return nil, errors.New("no architecture is given")
	}
	archive := files{"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`)}
	var index v1.ImageIndex = empty.Index
	for i, dir := range dirs {
		platform := v1.Platform{OS: "linux", Architecture: filepath.Base(dir)}
		image, err := newImage(dir, platform)
		if err != nil {
			return nil, err
		}
		described, err := archive.addImage(image)
		if err != nil {
			return nil, err
		}
		if i == 0 { // Docker without the containerd image store reads only this file, and one architecture
			described.RepoTags = []string{imageName}
			if archive["manifest.json"], err = json.Marshal(tarball.Manifest{described}); err != nil {
				return nil, err
			}
		}
		entry := mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &platform}}
		index = mutate.AppendManifests(index, entry)
	}
	if _, err := archive.addBlob(index.RawManifest()); err != nil {
		return nil, err
	}
	names := map[string]string{"io.containerd.image.name": imageName, "org.opencontainers.image.ref.name": imageName}
	named := mutate.IndexAddendum{Add: index, Descriptor: v1.Descriptor{Annotations: names}}
	var err error
	if archive["index.json"], err = mutate.AppendManifests(empty.Index, named).RawManifest(); err != nil {
		return nil, err
	}
	return archive.tar(0o644)
}

func newImage(dir string, platform v1.Platform) (v1.Image, error) {
	binaries := files{}
	for _, binary := range []string{"redfleet", "redfleet-operator"} {
		var err error
		if binaries[binary], err = os.ReadFile(filepath.Join(dir, binary)); err != nil {
			return nil, err
		}
	}
	// A new Docker volume takes its owner from the directory that it is mounted on.
	root, err := binaries.tar(0o755,
		tar.Header{Typeflag: tar.TypeDir, Name: "data/", Mode: 0o755, Uid: user, Gid: user},
		tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777})
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(root)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: platform.OS, Architecture: platform.Architecture, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Entrypoint: []string{"/redfleet"}, User: fmt.Sprintf("%d:%d", user, user)},
	})
	if err != nil {
		return nil, err
	}
	image = mutate.ConfigMediaType(mutate.MediaType(image, types.OCIManifestSchema1), types.OCIConfigJSON)
	return mutate.AppendLayers(image, layer)
}

// files holds the contents of an archive by path.
type files map[string][]byte

// addImage adds the manifest, configuration and layers of an image, and returns their paths.
func (f files) addImage(image v1.Image) (described tarball.Descriptor, err error) {
	if _, err := f.addBlob(image.RawManifest()); err != nil {
		return described, err
	}
	if described.Config, err = f.addBlob(image.RawConfigFile()); err != nil {
		return described, err
	}
	layers, err := image.Layers()
	for _, layer := range layers {
		path, err := f.addBlob(readLayer(layer))
		if err != nil {
			return described, err
		}
		described.Layers = append(described.Layers, path)
	}
	return described, err
}

func readLayer(layer partial.CompressedLayer) ([]byte, error) {
	r, err := layer.Compressed()
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

// addBlob adds the result of a function under its digest, and returns the path.
func (f files) addBlob(data []byte, err error) (string, error) {
	if err != nil {
		return "", err
	}
	digest, _, err := v1.SHA256(bytes.NewReader(data))
	path := "blobs/sha256/" + digest.Hex
	f[path] = data
	return path, err
}

// tar returns an archive of the directories and the sorted files, without timestamps.
func (f files) tar(mode int64, dirs ...tar.Header) ([]byte, error) {
	headers := slices.Clone(dirs)
	for _, path := range slices.Sorted(maps.Keys(f)) {
		headers = append(headers, tar.Header{Name: path, Mode: mode, Size: int64(len(f[path]))})
	}
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	for _, header := range headers {
		if err := w.WriteHeader(&header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f[header.Name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return buffer.Bytes(), err
}
