package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/security/redact"
)

// partTimeout limits each part of a report. The member's own limit is 20 s.
const partTimeout = 40 * time.Second

// report is an archive that is being collected. Its JSON is that of redfleet report.
type report struct {
	Archive string   `json:"archive,omitempty"`
	Files   []string `json:"files"`
	Missing []gap    `json:"missing"`
	texts   []string
}

type gap struct {
	What string `json:"what"`
	Why  string `json:"why"`
	Next string `json:"next"`
}

// report writes a member's report to this computer, together with what only Kubernetes knows.
func (i invocation) report(ctx context.Context, s streams, c commandLine) error {
	directory := time.Now().UTC().Format("redfleet-report-20060102T150405Z")
	if len(c.arguments) == 0 {
		c = c.with(directory + ".tar.gz")
	}
	name := c.words[c.arguments[0]]
	c.words[c.arguments[0]] = "-"
	if out, ok := terminal.Raw(s.out).(*os.File); name == "-" && ok && isTerminal(out) {
		return usageError("cannot write the archive to a terminal; redirect it, or specify a file")
	}
	r, err := i.collectReport(ctx, s, c)
	if err != nil {
		return err
	}
	archive, err := r.pack(directory)
	if err != nil {
		return err
	}
	r.Archive = name
	if name == "-" {
		_, err = terminal.Raw(s.out).Write(archive)
		name, s.out = "the archive to stdout", s.errOut
	} else {
		err = createFile(name, archive)
	}
	if err != nil {
		return err
	}
	if cmp.Or(c.flags["-o"], c.flags["--output"]) == "json" {
		_, err = io.WriteString(s.out, indented(r))
		return err
	}
	fmt.Fprintf(s.out, "wrote %s (%d files)\n", name, len(r.Files))
	for _, g := range r.Missing {
		fmt.Fprintf(s.out, "not included: %s: %s\n  next: %s\n", g.What, g.Why, g.Next)
	}
	return nil
}

// collectReport fails only for a wrong command line or an interrupt, because a broken group needs a report most.
func (i invocation) collectReport(ctx context.Context, s streams, c commandLine) (*report, error) {
	pods, err := i.memberPods(ctx, s)
	if err != nil {
		return nil, err
	}
	r := &report{Missing: []gap{}}
	part := func(what, next string, read func(context.Context, streams) error) error {
		fmt.Fprintln(s.errOut, "reading", what)
		return r.collect(ctx, what, next, read)
	}
	var namespace string
	err = part("the RedisGroup", "ask for the permission to get redisgroups", func(ctx context.Context, s streams) error {
		var resource map[string]any
		err := i.get(ctx, s, &resource, "redisgroup/"+i.group)
		if err == nil {
			namespace, _ = field(resource, "metadata")["namespace"].(string)
			r.add("kubernetes/redisgroup.json", redactResource(resource))
		}
		return err
	})
	if len(pods) > 0 {
		namespace = pods[0].Metadata.Namespace
	} else if err != nil {
		return nil, fmt.Errorf("%s; check the name and namespace with: kubectl get redisgroups -A", r.Missing[0].Why)
	}
	err = part("a member's report", "repeat this when a member runs, or choose another with --member",
		func(ctx context.Context, quiet streams) error {
			quiet.in = s.in
			return i.addMemberReport(ctx, quiet, r, pods, c)
		})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == exitUsage {
		return nil, usageError(r.Missing[len(r.Missing)-1].Why)
	}
	_ = part("the Kubernetes events", "ask for the permission to list events", func(ctx context.Context, s streams) error {
		return i.addEvents(ctx, s, r)
	})
	_ = part("the operator's log", "ask someone who may read the logs in the operator's namespace to run this command",
		func(ctx context.Context, s streams) error { return i.addOperatorLog(ctx, s, r, namespace, pods) })
	return r, ctx.Err()
}

// collect runs read, and if that fails, lists the part as missing with kubectl's message.
func (r *report) collect(ctx context.Context, what, next string, read func(context.Context, streams) error) error {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	var messages strings.Builder
	err := read(ctx, streams{errOut: &messages})
	if err != nil {
		why := cmp.Or(strings.Join(strings.Fields(messages.String()), " "), err.Error())
		if ctx.Err() != nil {
			why = fmt.Sprint("no answer within ", partTimeout)
		}
		r.Missing = append(r.Missing, gap{what, why, next})
	}
	return err
}

func (r *report) add(name, text string) {
	r.Files, r.texts = append(r.Files, name), append(r.texts, text)
}

// addMemberReport adds the files that a member streams to stdout, so that nothing is written to its volume.
func (i invocation) addMemberReport(ctx context.Context, s streams, r *report, pods []pod, c commandLine) error {
	if len(pods) == 0 {
		return errors.New("no member has a pod")
	}
	pod, err := i.choose(pods)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	s.out = &out
	if err := i.exec(ctx, s, pod, slices.Concat([]string{binary}, c.words)...); err != nil {
		return err
	}
	unzipped, err := gzip.NewReader(&out)
	if err != nil {
		return err
	}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if err != nil { // also at the end, because the last file is contents.json
			return err
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		if _, name, _ := strings.Cut(header.Name, "/"); name != "contents.json" {
			r.add(name, string(text))
			continue
		}
		var theirs report
		err = json.Unmarshal(text, &theirs)
		r.Missing = append(r.Missing, theirs.Missing...)
		return err
	}
}

// pack adds contents.json, and returns the archive.
func (r *report) pack(directory string) (_ []byte, err error) {
	r.add("contents.json", redact.Strings(indented(r)))
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	archive := tar.NewWriter(zipped)
	for n, name := range r.Files {
		header := tar.Header{Name: directory + "/" + name, Mode: 0o600, Size: int64(len(r.texts[n])),
			ModTime: time.Now().Truncate(time.Second)}
		if err = cmp.Or(err, archive.WriteHeader(&header)); err == nil {
			_, err = io.WriteString(archive, r.texts[n])
		}
	}
	err = cmp.Or(err, archive.Close(), zipped.Close())
	return out.Bytes(), err
}

// createFile writes a new file that only its owner can read.
func createFile(name string, content []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists; remove it, or specify another file", name)
	} else if err != nil {
		return fmt.Errorf("cannot create the archive on this computer: %w; specify another file, or - for stdout", err)
	}
	_, err = file.Write(content)
	if err = cmp.Or(err, file.Close()); err != nil {
		_ = os.Remove(name) // an incomplete archive is of no use
	}
	return err
}

func indented(document any) string {
	text, _ := json.MarshalIndent(document, "", "  ") // decoded JSON and reports always encode
	return string(text) + "\n"
}
