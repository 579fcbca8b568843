package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// fixDo is the advice for a wrong kernel setting.
const fixDo = "redfleet preflight --fix sets it and persists it across reboots"

func gatherOvercommit(_ context.Context, in *Input) (string, error) {
	return in.read(kernel.SysctlPathOf(kernel.Overcommit))
}

// checkOvercommit expects mode 1, as Redis does (hazard E3).
func checkOvercommit(_ *Input, mode string) Finding {
	switch mode {
	case "1":
		return ok("%s is 1", kernel.Overcommit)
	case "2":
		return warn(fixDo, "%s is 2, strict accounting: a fork fails without as much free memory as the server uses", kernel.Overcommit)
	default:
		return warn(fixDo, "%s is %s: the kernel's heuristic can refuse the fork of a large server", kernel.Overcommit, mode)
	}
}

// gatherHugepages returns the transparent huge page mode, or "" if unsupported.
func gatherHugepages(_ context.Context, in *Input) (string, error) {
	text, err := in.read(kernel.HugepagesPath)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	mode, found := bracketed(text)
	if !found {
		return "", fmt.Errorf("cannot parse %s: %q", kernel.HugepagesPath, text)
	}
	return mode, nil
}

// bracketed returns the bracketed word, as in "always [madvise] never".
func bracketed(text string) (string, bool) {
	_, rest, _ := strings.Cut(text, "[")
	word, _, found := strings.Cut(rest, "]")
	return word, found
}

// checkHugepages only warns about "always", because Redis 6.2 and later opt out with disable-thp.
func checkHugepages(in *Input, mode string) Finding {
	switch mode {
	case "":
		return none("this kernel has no transparent huge pages")
	case "always":
		for _, i := range in.Plan.servers() {
			if strings.EqualFold(i.Config.Value("disable-thp"), "no") {
				return warn(fixDo, "transparent huge pages are enabled for all processes, and %s sets disable-thp no", i.ID)
			}
		}
		return warn(fixDo, "transparent huge pages are enabled for all processes; Redis opts out (disable-thp), but a template or "+
			"module can override that")
	}
	return ok("transparent huge pages: %s", mode)
}

func gatherSomaxconn(_ context.Context, in *Input) (int, error) {
	text, err := in.read(kernel.SysctlPathOf(kernel.Somaxconn))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}

// defaultBacklog is tcp-backlog in Redis and Valkey (hazard E3).
const defaultBacklog = 511

func checkSomaxconn(in *Input, have int) Finding {
	want, whose := defaultBacklog, "Redis's default tcp-backlog"
	for _, i := range in.Plan.servers() {
		if n := number(i.Config, "tcp-backlog"); n > want {
			want, whose = n, "tcp-backlog of "+string(i.ID)
		}
	}
	if have >= want {
		return ok("%s is %d; %s is %d", kernel.Somaxconn, have, whose, want)
	}
	return warn(fixDo, "%s is %d; %s is %d", kernel.Somaxconn, have, whose, want)
}
