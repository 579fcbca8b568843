package page

import (
	"errors"
	"fmt"
	"path"

	esbuild "github.com/evanw/esbuild/pkg/api"
)

var errBundle = errors.New("cannot bundle the scripts of the web UI")

// bundle joins the UI's JavaScript modules into one script. Loading them one by one costs a browser several
// hundred milliseconds, and a module that is loaded late is missing once the coordinator is unreachable.
func bundle() ([]byte, error) {
	const namespace = "page"
	embedded := esbuild.Plugin{Name: namespace, Setup: func(b esbuild.PluginBuild) {
		b.OnResolve(esbuild.OnResolveOptions{Filter: "."}, func(a esbuild.OnResolveArgs) (esbuild.OnResolveResult, error) {
			return esbuild.OnResolveResult{Path: path.Join(path.Dir(a.Importer), a.Path), Namespace: namespace}, nil
		})
		b.OnLoad(esbuild.OnLoadOptions{Filter: "."}, func(a esbuild.OnLoadArgs) (esbuild.OnLoadResult, error) {
			text, err := files.ReadFile(a.Path)
			return esbuild.OnLoadResult{Contents: new(string(text))}, err
		})
	}}
	built := esbuild.Build(esbuild.BuildOptions{
		EntryPoints: []string{"files/js/main.js"}, Plugins: []esbuild.Plugin{embedded},
		Bundle: true, Format: esbuild.FormatESModule, Charset: esbuild.CharsetUTF8,
	})
	if len(built.Errors) > 0 {
		return nil, fmt.Errorf("%w: %s", errBundle, built.Errors[0].Text)
	}
	return built.OutputFiles[0].Contents, nil
}
