package spec

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const unnamedLevel = "[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n"

func clientWithFile(s *admintest.Site, text string, startsProxies bool) *admin.Client {
	c := s.Client()
	c.StartsProxies, c.Files = startsProxies, func(string) ([]byte, error) { return []byte(text), nil }
	return c
}

func applyText(s *admintest.Site, text string, startsProxies bool) (*ApplyResult, error) {
	request := param.Defaults[ApplyRequest]()
	request.File = "fleet.toml"
	return Apply(s.T.Context(), clientWithFile(s, text, startsProxies), request, &admintest.Recorder{})
}

func storedLevel(s *admintest.Site) fleet.Durability {
	s.T.Helper()
	spec, err := Show(s.T.Context(), s.Client(), ShowRequest{}, admin.Unattended{})
	errtest.Must(s.T, err)
	return spec.Groups[0].Durability
}

func TestTheLevelIsChosenOnce(t *testing.T) {
	for hasProxy, want := range map[bool]fleet.Durability{true: fleet.Synchronous, false: fleet.Fast} {
		s := admintest.NewSite(t)
		result, err := applyText(s, unnamedLevel, hasProxy)
		errtest.Must(t, err)
		if len(result.Levels) != 1 || result.Levels[0].Durability != want || storedLevel(s) != want {
			t.Errorf("proxy %v: chose %+v, and stored %s", hasProxy, result.Levels, storedLevel(s))
		}
		result, err = applyText(s, unnamedLevel, !hasProxy)
		if err != nil || result.Changed || len(result.Levels) > 0 || storedLevel(s) != want {
			t.Errorf("proxy %v, and then the opposite: %+v, %v", hasProxy, result, err)
		}
	}
}

func TestAFileWithoutALevelKeepsAnyLevel(t *testing.T) {
	for _, level := range fleet.Durabilities() {
		s := admintest.NewSite(t)
		_, err := applyText(s, unnamedLevel+"durability = \""+level+"\"\n", true)
		errtest.Must(t, err)
		if result, err := applyText(s, unnamedLevel, true); err != nil || result.Changed {
			t.Errorf("%s: %+v, %v", level, result, err)
		}
	}
}

func TestALaterConflictNamesTheChosenLevel(t *testing.T) {
	s := admintest.NewSite(t)
	_, err := applyText(s, unnamedLevel, true)
	errtest.Must(t, err)
	for _, lines := range []string{
		"[group.config]\nmaxmemory-policy = \"allkeys-lru\"\n",
		"password = { file = \"p\" }\n[group.site]\nservers = [\"10.0.0.1:6379\"]\n",
	} {
		_, err = applyText(s, unnamedLevel+lines, true)
		invalid, ok := errors.AsType[*admin.InvalidSpecError](err)
		if !ok {
			t.Fatalf("%s: %v", lines, err)
		}
		text := strings.Join(invalid.Problems, "\n")
		if !strings.Contains(text, `"fast"`) || !strings.Contains(text, `keeps "synchronous", which is the default`) {
			t.Errorf("%s: %s", lines, text)
		}
	}
}

// A saved plan has the level that was shown, even if the proxies have changed since.
func TestASavedPlanKeepsItsLevel(t *testing.T) {
	s, request := admintest.NewSite(t), param.Defaults[PlanRequest]()
	request.File = "fleet.toml"
	saved, err := Plan(t.Context(), clientWithFile(s, unnamedLevel, false), request, admin.Unattended{})
	errtest.Must(t, err)
	text, err := json.Marshal(saved)
	errtest.Must(t, err)
	result, err := applyText(s, string(text), true)
	errtest.Must(t, err)
	if len(result.Levels) != 1 || result.Levels[0] != saved.Levels[0] || storedLevel(s) != fleet.Fast {
		t.Errorf("planned %+v, applied %+v, and stored %s", saved.Levels, result.Levels, storedLevel(s))
	}
}
