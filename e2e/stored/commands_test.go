package stored

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAnswers repeats the commands that the release ran on its records and backups. Their JSON must have all that it had.
func TestAnswers(t *testing.T) {
	eachRelease(t, firstRelease, func(t *testing.T, r release) {
		flags := r.consul(r.records("consul"))
		for command, answer := range r.archive("answers") {
			args := append(strings.Fields(command), "-o", "json")
			if args[0] == "backup" {
				args = append(args, "--key", r.keyFile(), "--from", filepath.Join(r.archive("backups").extract(t), "backups"))
			}
			checkWhole(t, command, answer.content, json.RawMessage(r.run(flags, args...)))
		}
	})
}

// TestSavedPlan applies a saved plan. It is refused unless today's planner finds the same state and the same changes.
func TestSavedPlan(t *testing.T) {
	eachRelease(t, withBackups, func(t *testing.T, r release) {
		flags, plan := r.consul(r.records("consul")), r.archive("plan")
		saved, err := specdiff.ReadSaved("saved.plan", plan["saved.plan"].content)
		errtest.Must(t, err)
		checkWhole(t, "saved.plan", plan["saved.plan"].content, saved)

		r.providePassword()
		r.run(flags, "apply", filepath.Join(plan.extract(t), "saved.plan"), "--key", r.keyFile())
		if spec := string(r.run(flags, "spec", "show")); !strings.Contains(spec, "96mb") {
			t.Errorf("the plan has not raised the maxmemory of sessions to 96mb:\n%s", spec)
		}
	})
}

// TestBackups exports each group's backup, alone and with its log, and loads the files into Redis.
func TestBackups(t *testing.T) {
	eachRelease(t, withBackups, func(t *testing.T, r release) {
		backups := r.archive("backups")
		flags := append(r.consul(nil), "--key", r.keyFile(), "--from", filepath.Join(backups.extract(t), "backups"))
		point := strings.TrimSpace(string(backups["restore-point"].content))
		export := func(args ...string) map[string]string {
			out, keys := t.TempDir(), map[string]string{}
			r.run(flags, append([]string{"backup", "export", "--out", out}, args...)...)
			for _, file := range errtest.Value(filepath.Glob(filepath.Join(out, "*.rdb"))) {
				maps.Copy(keys, load(t, out, "dbfilename "+filepath.Base(file)))
			}
			return keys
		}
		checkKeys(t, export("sessions"), "saved")
		checkKeys(t, export("sessions", "--to", point), "saved", "logged")
		checkKeys(t, export("sessions", "--to", "latest"), "saved", "logged", "late")
		checkKeys(t, export("carts", "--to", point), "saved", "logged")
	})
}

// TestManifests checks the plaintext files of the backups. TestBackups verifies their signatures.
func TestManifests(t *testing.T) {
	eachRelease(t, withBackups, func(_ *testing.T, r release) {
		r.openAll([]kind{
			{"restore-point", withBackups, nil},
			{"backups/shop/*/backups/*/manifest.json", withBackups, signed[backup.Manifest]},
			{"backups/shop/*/backups/*/proof.json", withBackups, signed[backup.Proof]},
			{"backups/shop/*/backups/*/*", withBackups, nil},
			{"backups/shop/*/log/*", withBackups, nil},
		}, r.records("backups"))
	})
}

func signed[T any](r release, name string, line []byte) {
	var envelope struct{ Content json.RawMessage }
	errtest.Must(r.t, json.Unmarshal(line, &envelope))
	parse[T](r.t, name, envelope.Content)
}
