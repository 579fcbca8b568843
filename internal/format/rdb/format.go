package rdb

import (
	"os"
	"path/filepath"
)

// Format returns the highest RDB version among the data files in dir, or 0 if unknown.
func Format(dir string, names Names) (newest int) {
	paths := []string{filepath.Join(dir, names.RDB), filepath.Join(dir, names.AOF)}
	parts, _ := os.ReadDir(filepath.Join(dir, names.AOFDir)) // there may be none
	for _, part := range parts {
		paths = append(paths, filepath.Join(dir, names.AOFDir, part.Name()))
	}
	for _, path := range paths {
		if aux, err := ReadAux(path); err == nil {
			newest = max(newest, aux.Version)
		}
	}
	return newest
}
