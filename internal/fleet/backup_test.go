package fleet

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestParseStore(t *testing.T) {
	for text, want := range map[string]StoreAddress{
		" /mnt/b//x/ ":                    {Kind: StoreDirectory, Path: "/mnt/b/x"},
		"file:///mnt/b":                   {Kind: StoreDirectory, Path: "/mnt/b"},
		"S3://b":                          {Kind: StoreS3, Bucket: "b"},
		"ssh://u@h/srv/b/":                {Kind: StoreSSH, User: "u", Host: "h:22", Path: "/srv/b"},
		"sftp://u@[::1]:23/b":             {Kind: StoreSSH, User: "u", Host: "[::1]:23", Path: "/b"},
		"s3://b/x/y/?endpoint=h&region=r": {Kind: StoreS3, Bucket: "b", Path: "x/y", Host: "h", Region: "r"},
		"s3://b/x?endpoint=http://127.0.0.1:8333/": {Kind: StoreS3, Bucket: "b", Path: "x", Host: "127.0.0.1:8333", Plain: true},
	} {
		if got, err := ParseStore(text); got != want || err != nil {
			t.Errorf("%q is %+v, want %+v: %v", text, got, want, err)
		}
	}
	for text, want := range map[string]string{
		"": "no store", "backups": "neither an absolute path", "u@h:/b": "neither an absolute path", "ftp://h/b": "unsupported scheme", "https://h/b": "web address", "s3://": "URL is invalid",
		"s3://id:hunter2@b": "credentials", "s3://id:hunter2/x@b": "without a password", "s3://b?secret=hunter2": "accepts only", "s3://h:9000/b": "not the server",
		"s3://b?endpoint=https://id:hunter2@h": "credentials", "s3://b?endpoint=https://h/b": "endpoint must be", "s3://b?endpoint=ftp://h": "endpoint must be",
		"ssh://u:hunter2@h/b": "with an SSH key", "ssh://h/b": "must be ssh://", "ssh://u@h": "must be ssh://", "ssh://u@h:0/b": "port 0",
	} {
		if _, err := ParseStore(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q gives %v, want an error with %q and no password", text, err, want)
		}
	}
}

func TestPeriodsAndRates(t *testing.T) {
	for text, want := range map[string]string{"7d": "7d", "24h": "1d", "1D 12h": "1d12h", "90m": "1h30m", "d": "", "7": "", "-1h": "", "1.5d": "1d12h", "1w": "7d", "": ""} {
		var p Period
		if err := p.UnmarshalText([]byte(text)); (err != nil) != (want == "") || err == nil && p.String() != want {
			t.Errorf("%q is %s, want %q: %v", text, p, want, err)
		}
	}
	for text, months := range map[string]bool{
		"6M": true, " 6 M ": true, "1.5M": true, "1M15d": true, "1M 12h": true,
		"6m": false, "1H30M": false, "1D30M": false, "5M30S": false, "500MS": false,
	} {
		err := new(Period).UnmarshalText([]byte(text))
		if (err != nil) != months || months && !strings.Contains(err.Error(), "months or minutes") {
			t.Errorf("%q: %v", text, err)
		}
	}
	for text, want := range map[string]string{"50MB": "50MB", "50 MiB/s": "50MB", "1.5gb": "1536MB", "1000b": "1000B", "50": "", "MB": "", "-1MB": "", "nanMB": "", "50Mbit": ""} {
		var r Rate
		if err := r.UnmarshalText([]byte(text)); (err != nil) != (want == "") || err == nil && r.String() != want {
			t.Errorf("%q is %s, want %q: %v", text, r, want, err)
		}
	}
}

func TestValidateBackup(t *testing.T) {
	const hour = Period(time.Hour)
	evaluate := func(b BackupSpec, nodes ...string) string {
		warnings, errs := Spec{Fleet: FleetSpec{Name: "f"}, Groups: []GroupSpec{{Name: "g", Topology: Replication, Nodes: nodes, Backup: b}}}.Validate()
		var found []string
		for i, p := range append(errs, warnings...) {
			if key, is := strings.CutPrefix(p.Path, "group[0].backup"); is {
				found = append(found, fmt.Sprint(map[bool]string{true: "error", false: "warning"}[i < len(errs)], key))
			}
		}
		return strings.Join(found, " ")
	}
	for b, want := range map[BackupSpec]string{
		{}: "",
		{To: "/b", At: "3:00", Log: true, Prove: "7d"}:                    "",
		{To: "/b", At: "03:00+02:00", Every: 6 * hour, Prove: VerifyEach}: "",
		{To: "/b", At: "03:00", Every: 48 * hour, Prove: VerifyNever}:     "",
		{To: "/b", Keep: 3}:                             "warning",
		{To: "/b", Every: Period(time.Minute)}:          "warning.every",
		{To: "/b", Every: Period(time.Second)}:          "error.every",
		{Every: hour}:                                   "error.to",
		{To: "/b", Log: true}:                           "error",
		{To: "/b", Prove: VerifyEach}:                   "error",
		{To: "/b", At: "25:00"}:                         "error.at",
		{To: "/b", At: "03:00", Every: 7 * hour}:        "error.at",
		{To: "/b", Every: hour, Keep: -1, Prove: "yes"}: "error.keep error.prove",
		{To: "/b", Every: hour, Prove: "1M"}:            "warning.prove",
		{To: "/b", Every: hour, KeepFor: hour / 10}:     "warning.keep_for",
		{To: "/b", Every: hour / 4, KeepFor: hour / 2}:  "",
		{To: "/b", Every: 24 * hour, KeepFor: hour}:     "",
	} {
		if got := evaluate(b, "n1", "n2"); got != want {
			t.Errorf("%+v has %q, want %q", b, got, want)
		}
	}
	if got := evaluate(BackupSpec{To: "/b", Every: hour}, "n1"); got != "error" {
		t.Errorf("a schedule without a replica has %q", got)
	}
	for _, record := range []any{GroupSpec{}, Group{}, Assessment{}} {
		if text, _ := json.Marshal(record); strings.Contains(string(text), "backup") {
			t.Errorf("without backups it is written as %s", text)
		}
	}
}

func TestBackupIsLate(t *testing.T) {
	now := time.Date(2030, 1, 20, 0, 0, 0, 0, time.UTC)
	ago := func(hours time.Duration) time.Time { return now.Add(-hours * time.Hour) }
	of := func(hours time.Duration) *BackupSummary { return &BackupSummary{At: ago(hours)} }
	daily := BackupSpec{To: "/b", At: "03:00"}
	for _, c := range []struct {
		name, prove string
		known       *Backups
		late        bool
	}{
		{"proven in time", "", &Backups{To: "/b", Since: ago(99), Last: of(11), Proven: of(35)}, false},
		{"made, and not proven", "", &Backups{To: "/b", Since: ago(99), Last: of(13), Proven: of(37)}, true},
		{"which it need not be", VerifyNever, &Backups{To: "/b", Since: ago(99), Last: of(13)}, false},
		{"nor yet", "2d", &Backups{To: "/b", Since: ago(99), Last: of(13), Proven: of(83)}, false},
		{"a new schedule", "", &Backups{To: "/b", Since: ago(1)}, false},
		{"one that never worked", "", &Backups{To: "/b", Since: ago(37)}, true},
		{"another store's", "", &Backups{To: "/old", Since: ago(1), Proven: of(1)}, true},
		{"no coordinator looks", "", nil, true},
	} {
		daily.Prove = c.prove
		if got := daily.Status(Group{Phase: PhaseServing, Since: ago(999), Backups: c.known}, now); got.Late != c.late {
			t.Errorf("%s: late is %v", c.name, got.Late)
		}
	}
	if daily.Status(Group{}, now).Late || (BackupSpec{To: "/b"}).Status(Group{Phase: PhaseServing}, now).Late || (BackupSpec{}).Status(Group{}, now) != nil {
		t.Error("a group is late that has not served, or has no schedule")
	}
}

func TestBackupState(t *testing.T) {
	now := time.Date(2030, 1, 20, 0, 0, 0, 0, time.UTC)
	older, newer := &BackupSummary{ID: "a", At: now.Add(-time.Hour)}, &BackupSummary{ID: "b", At: now}
	for _, c := range []struct {
		name  string
		known Backups
		want  string
	}{
		{"no backup", Backups{Since: now}, BackupsNone},
		{"none was ever verified", Backups{Since: now, Last: newer}, BackupsUnverified},
		{"only an older one was", Backups{Last: newer, Proven: older}, BackupsUnverified},
		{"the newest was", Backups{Last: newer, Proven: newer}, BackupsVerified},
		{"none for a week", Backups{Since: now.AddDate(0, 0, -7)}, BackupsLate},
		{"the store fails", Backups{Last: newer, Proven: newer, Error: "no space"}, BackupsFailing},
	} {
		c.known.To = "/b"
		if got := (BackupSpec{To: "/b", At: "03:00"}).Status(Group{Phase: PhaseServing, Backups: &c.known}, now); got.State != c.want {
			t.Errorf("%s: the state is %q, want %q", c.name, got.State, c.want)
		}
	}
}
