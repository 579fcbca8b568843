// Package param binds the fields of a request struct to flags and positional arguments. The command line and the HTTP
// API both parse their input with it, so a field's tags are the only declaration of a parameter:
//
//	arg:"NAME[,optional][,file]"   a positional argument; a slice takes all that remain
//	flag:"NAME[,OPTION]…"          a flag
//	help:"… <VALUE> …"             its description, with the name of its value in angle brackets
//	default:"…"                    its default
//
// The options are local (the flag refers to this host, so the API does not accept it), file (the API takes the file's
// content), csv (a list that is also split at commas), hidden, and a single letter as shorthand. A pointer stays nil
// unless its flag is given. The tag of an embedded struct overrides those of its fields, as in timeout.default:"5m".
package param

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Given is a field that receives the names of the parameters that were set explicitly.
type Given []string

// Has reports whether the parameter was set, even to an empty or default value.
func (g Given) Has(name string) bool { return slices.Contains(g, name) }

// Arg is a positional argument.
type Arg struct {
	Name                 string
	Optional, List, File bool
	field                reflect.Value
}

// Set is a request that is bound to flags.
type Set struct {
	Args     []Arg
	flags    *pflag.FlagSet
	given    *Given
	pointers map[string][2]reflect.Value // by flag: the field, and what it points to once the flag is given
}

// Defaults returns a request in which every parameter has its default.
func Defaults[T any]() (request T) {
	Bind(pflag.NewFlagSet("", pflag.ContinueOnError), &request)
	return request
}

// Bind defines the flags of the struct that request points to, and sets their defaults. It panics on invalid tags.
func Bind(flags *pflag.FlagSet, request any) *Set {
	s := &Set{flags: flags, given: new(Given), pointers: map[string][2]reflect.Value{}}
	s.bindStruct(reflect.ValueOf(request).Elem(), "")
	return s
}

func (s *Set) bindStruct(v reflect.Value, outer reflect.StructTag) {
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		arg, flag := strings.Split(field.Tag.Get("arg"), ","), strings.Split(field.Tag.Get("flag"), ",")
		switch {
		case field.Type == reflect.TypeFor[Given]():
			s.given, _ = reflect.TypeAssert[*Given](value.Addr())
		case field.Anonymous:
			s.bindStruct(value, outer+" "+field.Tag)
		case arg[0] != "":
			s.Args = append(s.Args, Arg{Name: arg[0], Optional: slices.Contains(arg[1:], "optional"),
				List: value.Kind() == reflect.Slice, File: slices.Contains(arg[1:], "file"), field: value})
		case flag[0] != "":
			tag := func(key string) string { return cmp.Or(outer.Get(flag[0]+"."+key), field.Tag.Get(key)) }
			s.bindFlag(value, flag[0], flag[1:], tag("help"), tag("default"))
		}
	}
}

func (s *Set) bindFlag(field reflect.Value, name string, options []string, help, standard string) {
	target := field.Addr()
	if field.Kind() == reflect.Pointer {
		target = reflect.New(field.Type().Elem())
		s.pointers[name] = [2]reflect.Value{field, target}
	}
	f := newFlag(target, name, slices.Contains(options, "csv"))
	f.Usage = strings.NewReplacer("<", "`", ">", "`").Replace(help)
	f.Hidden = slices.Contains(options, "hidden")
	if list, ok := f.Value.(interface{ Choices() []string }); ok {
		f.Usage += ": " + strings.Join(list.Choices(), ", ")
	}
	if standard != "" {
		if err := f.Value.Set(standard); err != nil {
			panic(fmt.Sprintf("the default of --%s: %v", name, err))
		}
		f.DefValue = f.Value.String()
	}
	f.Annotations = map[string][]string{optionsKey: options}
	if i := slices.IndexFunc(options, func(o string) bool { return len(o) == 1 }); i >= 0 {
		f.Shorthand = options[i]
	}
	s.flags.AddFlag(f)
}

func newFlag(target reflect.Value, name string, csv bool) *pflag.Flag {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	switch p := target.Interface().(type) {
	case pflag.Value:
		flags.Var(p, name, "")
	case *string:
		flags.StringVar(p, name, "", "")
	case *bool:
		flags.BoolVar(p, name, false, "")
	case *int:
		flags.IntVar(p, name, 0, "")
	case *time.Duration:
		DurationVar(flags, p, name, 0, "")
	case *fleet.Duration:
		DurationVar(flags, (*time.Duration)(p), name, 0, "")
	case *[]int:
		flags.IntSliceVar(p, name, nil, "")
	case *[]string:
		if csv {
			flags.StringSliceVar(p, name, nil, "")
		} else {
			flags.StringArrayVar(p, name, nil, "")
		}
	default:
		panic(fmt.Sprintf("--%s has the unsupported type %T", name, p))
	}
	return flags.Lookup(name)
}

// Complete stores the positional arguments in the request. Call it after the flags are parsed.
func (s *Set) Complete(args []string) error {
	for _, arg := range s.Args {
		switch {
		case len(args) == 0 && arg.Optional:
			continue
		case len(args) == 0:
			return fmt.Errorf("%s is missing", strings.ToUpper(arg.Name))
		case arg.List:
			arg.field.Set(reflect.ValueOf(args))
			args = nil
		default:
			arg.field.SetString(args[0])
			args = args[1:]
		}
		*s.given = append(*s.given, arg.Name)
	}
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q", args[0])
	}
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			*s.given = append(*s.given, f.Name)
		}
		if p, isPointer := s.pointers[f.Name]; isPointer && f.Changed {
			p[0].Set(p[1])
		}
	})
	return nil
}

const optionsKey = "param"

// MarkLocal gives the option local to flags that are not declared by tags.
func MarkLocal(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		_ = flags.SetAnnotation(name, optionsKey, []string{"local"}) // fails only for an undefined flag
	}
}

// IsLocal reports whether a flag refers to this host. Through the API, it would expose the coordinator's files.
func IsLocal(f *pflag.Flag) bool { return slices.Contains(f.Annotations[optionsKey], "local") }

// IsFile reports whether a flag names a file whose content is sent to the API.
func IsFile(f *pflag.Flag) bool { return slices.Contains(f.Annotations[optionsKey], "file") }

// IsList reports whether a flag collects all of its values.
func IsList(f *pflag.Flag) bool {
	_, list := f.Value.(pflag.SliceValue)
	return list || reflect.Indirect(reflect.ValueOf(f.Value)).Kind() == reflect.Slice
}
