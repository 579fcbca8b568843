package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/sys/textfile"
	"github.com/redfleet/redfleet/internal/text"
)

// Command describes a CLI command exposed by the API.
type Command struct {
	rbac.Command
	Summary, Description string
	// Params lists the positional arguments, in order, and the flags.
	Params []Param
	// Documents holds a value of each type written with -o json.
	Documents []any
	// TextByDefault is set if the response is a Text unless the call asks for another output.
	TextByDefault bool
	// Handle runs the command.
	Handle func(context.Context, Call) End
}

// Param is an argument or a flag.
type Param struct {
	Name, Help string
	// Type is string, boolean or integer.
	Type                string
	List, Arg, Required bool
	// File is set if the value is a key of Given.Files.
	File bool
}

// Path returns the command's URL path.
func (cmd Command) Path() string { return "/v1/" + strings.ReplaceAll(cmd.Name, " ", "/") }

// Method returns POST if the command makes changes or takes a file, and GET otherwise.
func (cmd Command) Method() string {
	if cmd.Reads && !cmd.takesFiles() {
		return http.MethodGet
	}
	return http.MethodPost
}

func (cmd Command) takesFiles() bool {
	return slices.ContainsFunc(cmd.Params, func(p Param) bool { return p.File })
}

func (cmd Command) param(name string) (Param, bool) {
	i := slices.IndexFunc(cmd.Params, func(p Param) bool { return p.Name == name })
	if i < 0 {
		return Param{}, false
	}
	return cmd.Params[i], true
}

// Given holds a call's parameter values and the files that they name.
type Given struct {
	Values map[string][]string
	Files  map[string]string
}

func (g Given) last(name string) string {
	if all := g.Values[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

func (g Given) parameterBytes() (n int) {
	for name, values := range g.Values {
		n += len(name)
		for _, value := range values {
			n += len(value)
		}
	}
	return n
}

// isTrue reports whether a boolean parameter is true. An empty value, as in ?all, is true.
func (g Given) isTrue(name string) bool {
	yes, _ := strconv.ParseBool(cmp.Or(g.last(name), "true"))
	return yes && len(g.Values[name]) > 0
}

// maxBodySize limits a request body. It fits the largest spec with escaped newlines, plus
// passwords.
const maxBodySize = 2 * textfile.MaxSize

// maxValues limits the JSON values of a call, and maxParameterBytes the total size of its parameters other than files.
const (
	maxValues         = 50_000
	maxParameterBytes = 256 << 10
)

func readParameters(w http.ResponseWriter, r *http.Request) (Given, *Problem) {
	g := Given{Values: r.URL.Query()}
	if r.Method == http.MethodGet {
		return g, nil
	}
	if len(g.Values) > 0 {
		return g, problemf(http.StatusBadRequest, "send the parameters as one JSON object", "POST requests do not accept query parameters")
	}
	var fields map[string]json.RawMessage
	if p := readBody(w, r, &fields); p != nil {
		return g, p
	}
	for name, raw := range fields {
		var err error
		if name == "files" {
			err = json.Unmarshal(raw, &g.Files)
		} else {
			g.Values[name], err = valuesOf(raw)
		}
		if err != nil {
			return g, problemf(http.StatusBadRequest, `a parameter must be a string, number, boolean or a list of these; "files" maps names to strings`, "invalid value for %q", name)
		}
	}
	return g, nil
}

// readBody decodes a JSON body. It rejects forms, which another origin could send without a CORS
// preflight.
func readBody(w http.ResponseWriter, r *http.Request, into any) *Problem {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != typeJSON {
		return problemf(http.StatusUnsupportedMediaType, "send it with Content-Type: "+typeJSON, "the request's content type is not JSON")
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(ioTimeout))
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodySize))
	if large := new(http.MaxBytesError); errors.As(err, &large) {
		return problemf(http.StatusRequestEntityTooLarge, "for files this large, use the command line with direct access to Consul", "the request exceeds %d MiB", maxBodySize>>20)
	}
	if err != nil {
		return problemf(http.StatusBadRequest, "retry the request", "the request body was not fully received within %s", ioTimeout)
	}
	_ = control.SetReadDeadline(time.Time{}) // the deadline would cancel the command
	body, err = textfile.Text(body)
	if textfile.CountJSONValues(body) > maxValues {
		return problemf(http.StatusRequestEntityTooLarge, "split it into several requests", "the request has more than %d JSON values", maxValues)
	}
	if err == nil && len(bytes.TrimSpace(body)) > 0 {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return problemf(http.StatusBadRequest, `send one JSON object, as in {"group": "sessions"}`, "invalid request body: %v", err)
	}
	return nil
}

// valuesOf converts a JSON scalar or array to command-line values.
func valuesOf(raw json.RawMessage) (values []string, _ error) {
	var list []json.RawMessage
	if json.Unmarshal(raw, &list) != nil || list == nil {
		list = []json.RawMessage{raw}
	}
	for _, one := range list {
		text := string(one)
		switch one[0] {
		case '{', '[', 'n':
			return nil, errors.ErrUnsupported
		case '"':
			if err := json.Unmarshal(one, &text); err != nil {
				return nil, err
			}
		}
		values = append(values, text)
	}
	return values, nil
}

// check rejects parameters that the command does not declare, and arguments that follow a missing one.
func (cmd Command) check(g Given) *Problem {
	if g.parameterBytes() > maxParameterBytes {
		return problemf(http.StatusRequestEntityTooLarge, `send file contents in "files", or split the request`,
			"the parameters exceed %d KiB", maxParameterBytes>>10)
	}
	for _, name := range slices.Sorted(maps.Keys(g.Values)) {
		if p, known := cmd.param(name); !known {
			return cmd.unknown(name)
		} else if n := len(g.Values[name]); n > 1 && !p.List {
			return problemf(http.StatusBadRequest, "specify it once", "%q has %d values", name, n)
		}
	}
	missing := ""
	for _, p := range cmd.Params {
		if p.Arg && len(g.Values[p.Name]) == 0 {
			missing = p.Name
		} else if p.Arg && missing != "" {
			return problemf(http.StatusBadRequest, fmt.Sprintf("also specify %q", missing), "%q requires %q, which is missing", p.Name, missing)
		}
	}
	return nil
}

func (cmd Command) unknown(name string) *Problem {
	var names []string
	for _, p := range cmd.Params {
		names = append(names, p.Name)
	}
	do := "valid parameters: " + strings.Join(names, ", ")
	if near, ok := text.Nearest(name, names); ok {
		do = fmt.Sprintf("did you mean %q? %s", near, do)
	}
	return problemf(http.StatusBadRequest, do, "%s does not accept %q through the API", cmd.Name, name)
}
