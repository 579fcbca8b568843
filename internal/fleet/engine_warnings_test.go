package fleet

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestNewestTestedIsWhatCIRuns(t *testing.T) {
	script, err := os.ReadFile("../../.ci/engines")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range Engines() {
		newest := 0
		for _, found := range regexp.MustCompile(name+`-([\d.]+)`).FindAllStringSubmatch(string(script), -1) {
			newest = max(newest, SeriesNumber(found[1]))
		}
		if newest != SeriesNumber(NewestTested(name)) {
			t.Errorf("NewestTested(%s) is %s, but .ci/engines tests series %d", name, NewestTested(name), newest)
		}
	}
}

func TestEngineWarnings(t *testing.T) {
	for _, c := range []struct {
		group             GroupSpec
		installed         string
		untested, openBus bool
	}{
		{GroupSpec{Engine: EngineRedis}, "8.8.9", false, false},
		{GroupSpec{Engine: EngineRedis}, "", false, false},
		{GroupSpec{Engine: EngineRedis}, "8.12.0", true, false},
		{GroupSpec{Engine: EngineRedis, EngineVersion: "8.8"}, "8.12.0", false, false},
		{GroupSpec{Engine: EngineRedis, EngineVersion: "8.10"}, "7.0.15", true, false},
		{GroupSpec{Engine: EngineRedis, Topology: Cluster, TLS: TLSBoth}, "8.12.0", true, true},
		{GroupSpec{Engine: EngineRedis, Topology: Cluster, TLS: TLSOn}, "8.12.0", true, false},
		{GroupSpec{Engine: EngineValkey, Topology: Cluster}, "9.1.2", false, false},
		{GroupSpec{Engine: EngineValkey, Topology: Cluster, Name: "new"}, "9.1.2", false, true},
		{GroupSpec{Engine: EngineValkey}, "10.0.0", true, false},
	} {
		c.group.Nodes = []string{"n1", "n2"}
		report := Report{Engines: []EngineReport{{Name: c.group.Engine, Version: c.installed}}}
		st := State{Spec: &SpecRecord{Spec: Spec{Groups: []GroupSpec{{}}}}, Reports: map[string]ReportRecord{"n2": {Report: report}}}
		got := strings.Join(st.EngineWarnings(c.group), "\n")
		if strings.Contains(got, "newer than") != c.untested || strings.Contains(got, "unauthenticated") != c.openBus {
			t.Errorf("%s with %s: %q", c.group.EngineSpec(), c.installed, got)
		}
	}
}

func TestFilesOfLaterEngines(t *testing.T) {
	for _, c := range []struct {
		name, writer string
		rdb          int
		reader       string
		reads        bool
	}{
		{EngineRedis, "8.10.2", 15, "8.10.0", true},
		{EngineRedis, "8.10.2", 15, "8.8.0", false},
		{EngineRedis, "8.12.0", 16, "8.10.2", false},
		{EngineRedis, "8.12.1", 16, "8.12.0", true},
		{EngineRedis, "8.14.0", 17, "8.12.0", false},
		{EngineValkey, "10.0.0", 82, "9.2.0", false},
		{EngineValkey, "9.2.0", 80, "9.1.0", true}, // a full sync in the replica's format
	} {
		if reads := FileFormat(EngineReport{Name: c.name, Version: c.writer}, c.rdb) <= DataFormat(c.name, c.reader); reads != c.reads {
			t.Errorf("%+v", c)
		}
	}
}
