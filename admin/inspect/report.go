package inspect

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/security/redact"
)

// The limits of a bug report. reportTimeout applies to the records and servers, and again to the logs.
const (
	reportTimeout  = 10 * time.Second
	maxReportBytes = 64 << 20
	maxLogBytes    = 512 << 10
)

// ReportRequest is the request of [Report].
type ReportRequest struct {
	// File is the archive to create. If it is "-", the archive is written to Stdout.
	File string
	// Logs lists more log files, where "-" is Stdin.
	Logs   []string
	Stdin  io.Reader
	Stdout io.Writer
	// Version describes this binary.
	Version string
	// LabDir is the directory of a lab. If it is empty, the logs are those of this host, whose agent reads AgentFile.
	LabDir, AgentFile string
}

// ReportResult is the JSON of `report`, and the file `contents.json` in the archive.
type ReportResult struct {
	// Archive is the file that was written. Files lists its contents.
	Archive string   `json:"archive,omitempty"`
	Files   []string `json:"files"`
	// Missing lists what could not be collected.
	Missing []ReportGap `json:"missing"`
}

// ReportGap is a part that a bug report lacks.
type ReportGap struct {
	// What names the part. Why is the cause. Next says how to add it.
	What string `json:"what"`
	Why  string `json:"why"`
	Next string `json:"next"`
}

// report is an archive that is being written. Everything is redacted before it is added.
type report struct {
	ReportResult
	archive *tar.Writer
	began   time.Time
	bytes   int
	err     error
}

// Report writes an archive for a bug report. It fails only if it cannot write the archive.
func Report(ctx context.Context, c *admin.Client, r ReportRequest, ui admin.UI) (_ *ReportResult, err error) {
	s := c.Begin("report", ui)
	defer s.End(&err)
	out := &report{ReportResult: ReportResult{Missing: []ReportGap{}}, began: time.Now().UTC()}
	name, w := cmp.Or(r.File, out.directory()+".tar.gz"), r.Stdout
	if name != "-" {
		file, openErr := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(openErr, fs.ErrExist) {
			return nil, fmt.Errorf("%s already exists; remove it, or specify another file", name)
		} else if openErr != nil {
			return nil, fmt.Errorf("cannot create the archive: %w; specify another file, or - for stdout", openErr)
		}
		defer func() {
			if err = cmp.Or(err, file.Close()); err != nil {
				_ = os.Remove(name) // an incomplete archive is of no use
			}
		}()
		w = file
	}
	compressed := gzip.NewWriter(w)
	out.archive = tar.NewWriter(compressed)
	ui.Progress("reading the fleet's records")
	records, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	state := out.addRecords(records, s, r.Version)
	servers := out.queryServers(records, s, state)
	ui.Progress("reading the logs")
	out.addLogs(ctx, r, state)
	out.addServers(servers) // after the logs, which those of a large fleet would displace
	out.bytes = 0           // the list of what is missing always fits
	out.addJSON("contents.json", out.ReportResult)
	if err := cmp.Or(ctx.Err(), out.err, out.archive.Close(), compressed.Close()); err != nil {
		return nil, fmt.Errorf("cannot write the archive: %w", err)
	}
	out.Archive = name
	return &out.ReportResult, nil
}

// addRecords adds the versions and what Consul knows. It returns the state, which is empty if Consul cannot be read.
func (r *report) addRecords(ctx context.Context, s *admin.Session, version string) admin.State {
	const advice = "run redfleet report on a node that reaches Consul, with a token that can view the whole fleet"
	versions := map[string]string{"redfleet": version}
	defer r.addJSON("versions.json", versions)
	s.AnyGroup = true
	state, err := s.LoadOnce(ctx)
	if err != nil {
		r.lacks("the spec, status, events and operations", err, advice)
		return admin.State{}
	}
	if entries, _, err := readEvents(ctx, s, ""); err != nil {
		r.lacks("the events", err, advice)
	} else {
		r.addJSON("events.json", EventList{Fleet: s.Fleet, Events: (&eventFilter{keys: fleet.KeysOf(s.Fleet)}).fresh(entries)})
	}
	status := statusOf(s, state.WithProxies(), "")
	status.Consul, status.Stats = ConsulHealth(ctx, s), statusStats(ctx, s, state)
	r.addJSON("status.json", status)
	r.addJSON("verify.json", checks(state, true, nil))
	r.addJSON("nodes.json", fleetstatus.NewNodes(s.Fleet, state.Records))
	r.addJSON("operations.json", kinds.All().List(s.Fleet, state.Records, true))
	if spec, err := admin.SpecOf(s.Fleet, state.Records); err != nil {
		r.lacks("the spec", err, "check the fleet name, or attach your spec file without its secrets")
	} else {
		redact.Spec(spec)
		r.addJSON("spec.json", spec)
	}
	if self, err := s.Consul.Self(ctx); err == nil { // a viewer's token may not read it
		versions["consul"] = self.Version
	}
	for name, node := range state.Records.Reports {
		versions["agent "+name] = cmp.Or(node.Report.Version, "not reported")
		for _, engine := range node.Report.Engines {
			versions[engine.Name+" on "+name] = engine.Version
		}
	}
	for name, proxy := range state.Records.Proxies {
		versions["proxy "+name] = proxy.Report.Version
	}
	return state
}

func (r *report) directory() string { return r.began.Format("redfleet-report-20060102T150405Z") }

func (r *report) lacks(what string, why error, next string) {
	r.Missing = append(r.Missing, ReportGap{What: what, Why: why.Error(), Next: next})
}

func (r *report) addJSON(name string, document any) {
	text, err := json.MarshalIndent(document, "", "  ")
	r.err = cmp.Or(r.err, err)
	r.add(name, redact.Strings(string(text))+"\n")
}

func (r *report) add(name, text string) {
	if r.bytes+len(text) > maxReportBytes {
		r.lacks(name, fmt.Errorf("the archive has reached its limit of %d MB", maxReportBytes>>20),
			"describe it in your report if it matters")
		return
	}
	err := r.archive.WriteHeader(&tar.Header{Name: path.Join(r.directory(), name), Mode: 0o600,
		Size: int64(len(text)), ModTime: r.began.Truncate(time.Second)})
	if err == nil {
		_, err = io.WriteString(r.archive, text)
	}
	r.Files, r.bytes, r.err = append(r.Files, name), r.bytes+len(text), cmp.Or(r.err, err)
}
