package rdb

import (
	"path/filepath"
	"strings"
)

// BaseIsSnapshot reports whether the AOF in dir begins with a snapshot that was reused, such as that of a full sync.
func BaseIsSnapshot(dir string, names Names) (bool, error) {
	aofDir := filepath.Join(dir, names.AOFDir)
	listed, err := readManifest(filepath.Join(aofDir, names.AOF+".manifest"))
	for _, e := range listed {
		if e.kind == "b" && strings.HasSuffix(e.name, ".rdb") {
			aux, err := ReadAux(filepath.Join(aofDir, e.name))
			return err == nil && !aux.Rewritten, err
		}
	}
	return false, err
}
