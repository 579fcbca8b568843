package specfile

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// The tables of hosts.toml that hold settings of the daemons.
const (
	BackupTable = "backup"
	NotifyTable = "notify"
	ProxyTable  = "proxy"
)

// Settings maps keys such as proxy.max_clients, backup.s3_role or notify.NAME.url to their values in TOML syntax. An
// empty value is a zero, which selects the default.
type Settings map[string]string

// TableOf returns the first part of a key of Settings.
func TableOf(key string) string {
	table, _, _ := strings.Cut(key, ".")
	return table
}

// UnitOf returns the setting that key belongs to. That is the key itself, except that a receiver counts as one.
func UnitOf(key string) string {
	if TableOf(key) == NotifyTable {
		return parent(key)
	}
	return key
}

// NamesFile reports whether the value of a key is the path of a file.
func NamesFile(key string) bool { return strings.HasSuffix(key, "_file") }

// Path returns the value of a key that holds a path or a URL.
func (s Settings) Path(key string) string {
	path, _ := strconv.Unquote(s[key]) // "" if it is not set
	return path
}

// SetPath is the inverse of Path.
func (s Settings) SetPath(key, path string) { s[key] = quoted(path) }

// SettingsOf returns what a host's daemons have set, as far as hosts.toml could set it too.
func SettingsOf(c CoordinatorConfig, p ProxyConfig) Settings {
	s := flatten(Hosts{Backup: c.Backup, Notify: c.Notify, Proxy: p})
	maps.DeleteFunc(s, func(key, value string) bool { return value == "" || whyNotShared(key) != "" })
	return s
}

// Settings returns the daemons' settings that the file has. A receiver has all its keys.
func (h Hosts) Settings() Settings {
	all := flatten(h)
	s := maps.Clone(all)
	maps.DeleteFunc(s, func(key, value string) bool {
		return value == "" && TableOf(key) != NotifyTable && !slices.Contains(h.cleared, key)
	})
	const role, credentials = "backup.s3_role", "backup.s3_credentials_file"
	if s[role]+s[credentials] != "" { // each replaces the other
		s[role], s[credentials] = all[role], all[credentials]
	}
	return s
}

// Apply changes the settings of a host's daemons, and validates those that hosts.toml can set.
func (s Settings) Apply(c *CoordinatorConfig, p *ProxyConfig) error {
	all := flatten(Hosts{Backup: c.Backup, Notify: c.Notify, Proxy: *p})
	maps.Copy(all, s)
	var h Hosts
	f, err := parse("the host's settings", []byte(all.text()), &h)
	if err != nil {
		return err
	}
	var ch checks
	ch.daemonSettings(h, h.Proxy.Fleet != "")
	c.Backup, c.Notify, *p = h.Backup, h.Notify, h.Proxy
	f.at = nil // the text is not a file
	return f.result(ch)
}

// flatten returns all keys of the daemons' settings in h.
func flatten(h Hosts) Settings {
	s := Settings{}
	s.add(BackupTable, reflect.ValueOf(h.Backup))
	s.add(ProxyTable, reflect.ValueOf(h.Proxy))
	for _, r := range h.Notify {
		s.add(child(NotifyTable, r.Name), reflect.ValueOf(r))
	}
	return s
}

func (s Settings) add(path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Struct:
		for key, i := range fieldsOf(v.Type()) {
			s.add(child(path, key), v.Field(i))
		}
	case v.Kind() == reflect.Map:
		for name, table := range v.Seq2() {
			s.add(child(path, name.String()), table)
		}
	case v.IsZero():
		s[path] = ""
	default:
		s[path] = literal(v)
	}
}

// text returns the values that are set as TOML tables.
func (s Settings) text() string {
	tables := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		table := parent(key)
		line := fmt.Sprintf("%s = %s\n", strings.TrimPrefix(key, table+"."), s[key])
		switch {
		case s[key] == "":
		case key == child(table, "name"):
			tables[table] = slices.Insert(tables[table], 0, line)
		default:
			tables[table] = append(tables[table], line)
		}
	}
	var b strings.Builder
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		header := "[" + table + "]"
		if TableOf(table) == NotifyTable {
			header = "[[" + NotifyTable + "]]"
		}
		b.WriteString("\n" + header + "\n" + strings.Join(tables[table], ""))
	}
	return b.String()
}

// Table returns the values that are set in one table.
func (s Settings) Table(name string) Settings {
	table := maps.Clone(s)
	maps.DeleteFunc(table, func(key, value string) bool { return value == "" || TableOf(key) != name })
	return table
}

// WithTable returns hosts.toml with the settings of one table replaced by those in s. Everything else stays as it is,
// including all comments.
func WithTable(text, table string, s Settings) string {
	var edits []edit
	for _, old := range statements(text) {
		if name, _, _ := strings.Cut(TableOf(old.path), "["); name == table {
			rest := strings.TrimLeft(text[old.end:], " \t\r")
			edits = append(edits, edit{old.start, len(text) - len(strings.TrimPrefix(rest, "\n")), ""})
		}
	}
	return strings.TrimRight(applyEdits(text, 0, edits), "\r\n") + "\n" + s.Table(table).text()
}

// WithValue returns a TOML file with another value for a key such as host[1].zone, if that key has a line of its own.
func WithValue(text, path, value string) string {
	for _, old := range statements(text) {
		if key, _, isValue := strings.Cut(text[old.start:old.end], "="); old.path == path && isValue {
			return text[:old.start] + key + "= " + value + text[old.end:]
		}
	}
	return text
}

// statements returns the table headers and the keys of a valid file without a byte order mark.
func statements(text string) (all []statement) {
	s := &lineScanner{src: text, found: lines{}, tables: map[string]int{}}
	table := ""
	for s.skipBlank(); s.peek() != 0; s.skipBlank() {
		start, path := s.pos, ""
		if s.peek() == '[' {
			table = s.header()
			path = table
		} else {
			path = s.keyValue(table, false)
		}
		all = append(all, statement{path, start, start + len(strings.TrimRight(text[start:s.pos], " \t\r"))})
	}
	return all
}

// Literal returns a string, a boolean or a table of strings in TOML syntax.
func Literal[T string | bool | map[string]string](value T) string {
	table, isTable := any(value).(map[string]string)
	if !isTable {
		return literal(reflect.ValueOf(value))
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(table)) {
		pairs = append(pairs, quoted(key)+" = "+quoted(table[key]))
	}
	return "{ " + strings.Join(pairs, ", ") + " }"
}
