package admin

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const unnamedLevel = "[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n"

func (s *site) clientWithFile(text string, startsProxies bool) *Client {
	c := s.admin()
	c.StartsProxies, c.Files = startsProxies, func(string) ([]byte, error) { return []byte(text), nil }
	return c
}

func (s *site) applyText(text string, startsProxies bool) (*ApplyResult, error) {
	request := param.Defaults[ApplyRequest]()
	request.File = "fleet.toml"
	return s.clientWithFile(text, startsProxies).Apply(s.t.Context(), request, &recorder{})
}

func (s *site) storedLevel() fleet.Durability {
	s.t.Helper()
	spec, err := s.admin().SpecShow(s.t.Context(), SpecShowRequest{}, Unattended{})
	errtest.Must(s.t, err)
	return spec.Groups[0].Durability
}

func TestTheLevelIsChosenOnce(t *testing.T) {
	for hasProxy, want := range map[bool]fleet.Durability{true: fleet.Synchronous, false: fleet.Fast} {
		s := newSite(t)
		result, err := s.applyText(unnamedLevel, hasProxy)
		errtest.Must(t, err)
		if len(result.Levels) != 1 || result.Levels[0].Durability != want || s.storedLevel() != want {
			t.Errorf("proxy %v: chose %+v, and stored %s", hasProxy, result.Levels, s.storedLevel())
		}
		result, err = s.applyText(unnamedLevel, !hasProxy)
		if err != nil || result.Changed || len(result.Levels) > 0 || s.storedLevel() != want {
			t.Errorf("proxy %v, and then the opposite: %+v, %v", hasProxy, result, err)
		}
	}
}

func TestAFileWithoutALevelKeepsAnyLevel(t *testing.T) {
	for _, level := range fleet.Durabilities() {
		s := newSite(t)
		_, err := s.applyText(unnamedLevel+"durability = \""+level+"\"\n", true)
		errtest.Must(t, err)
		if result, err := s.applyText(unnamedLevel, true); err != nil || result.Changed {
			t.Errorf("%s: %+v, %v", level, result, err)
		}
	}
}

func TestALaterConflictNamesTheChosenLevel(t *testing.T) {
	s := newSite(t)
	_, err := s.applyText(unnamedLevel, true)
	errtest.Must(t, err)
	for _, lines := range []string{
		"[group.config]\nmaxmemory-policy = \"allkeys-lru\"\n",
		"password = { file = \"p\" }\n[group.site]\nservers = [\"10.0.0.1:6379\"]\n",
	} {
		_, err = s.applyText(unnamedLevel+lines, true)
		invalid, ok := errors.AsType[*InvalidSpecError](err)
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
	s, request := newSite(t), param.Defaults[PlanRequest]()
	request.File = "fleet.toml"
	saved, err := s.clientWithFile(unnamedLevel, false).Plan(t.Context(), request, Unattended{})
	errtest.Must(t, err)
	text, err := json.Marshal(saved)
	errtest.Must(t, err)
	result, err := s.applyText(string(text), true)
	errtest.Must(t, err)
	if len(result.Levels) != 1 || result.Levels[0] != saved.Levels[0] || s.storedLevel() != fleet.Fast {
		t.Errorf("planned %+v, applied %+v, and stored %s", saved.Levels, result.Levels, s.storedLevel())
	}
}
