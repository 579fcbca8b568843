// Package pagetest drives the web UI in headless Chromium with clicks and key presses. It fails the
// test if the page contacts another host, violates its Content-Security-Policy or throws an
// exception.
package pagetest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// stepTimeout is the timeout for one step, long enough for a switchover.
const stepTimeout = 90 * time.Second

// Page is one tab in a browser of its own.
type Page struct {
	t   testing.TB
	tab context.Context //nolint:containedctx // it is how chromedp names a tab

	mu     sync.Mutex
	host   string
	faults []string
}

// Open starts chromium from PATH and loads address. The browser exits when the test ends.
func Open(t testing.TB, address string) *Page {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v; this installs it: .ci/install page", err)
	}
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(program), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		// Block Chromium's background traffic. The page's requests are recorded before name
		// resolution.
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-lcd-text", true), chromedp.Flag("font-render-hinting", "none"), chromedp.StartTimeout(stepTimeout))
	browser, end := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(end)
	tab, closeTab := chromedp.NewContext(browser)
	t.Cleanup(closeTab)
	p := &Page{t: t, tab: tab}
	if err := chromedp.Listen(tab, p.handleEvent); err != nil {
		t.Fatalf("starting %s: %v", program, err)
	}
	p.watchConsole()
	p.Screen(1280, 800, "light")
	p.Visit(address)
	return p
}

func (p *Page) handleEvent(event any) {
	sent, ok := event.(*network.EventRequestWillBeSent)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if to, err := url.Parse(strings.TrimPrefix(sent.Request.URL, "blob:")); err != nil || to.Host != p.host {
		p.faults = append(p.faults, "a request to another host: "+sent.Request.URL)
	}
}

func (p *Page) watchConsole() {
	ctx, stop := context.WithCancel(p.tab)
	messages := chromedp.Console(ctx)
	var reading sync.WaitGroup
	reading.Go(func() {
		for m, err := range messages {
			// The browser logs every failed API call, such as one without a token.
			refused := m.Source == "network" && strings.Contains(m.URL, "/v1/")
			if err == nil && !refused && (m.Type == chromedp.ConsoleError || m.IsException()) {
				p.mu.Lock()
				p.faults = append(p.faults, fmt.Sprintf("%s (%s:%d)", m, m.URL, m.Line+1))
				p.mu.Unlock()
			}
		}
	})
	p.t.Cleanup(func() {
		stop()
		reading.Wait()
		for _, fault := range p.Faults() {
			p.t.Errorf("in the browser: %s", fault)
		}
	})
}

// Faults returns and clears the recorded faults. Any left at the end fail the test.
func (p *Page) Faults() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	faults := p.faults
	p.faults = nil
	return slices.Compact(faults)
}

// Visit loads address. From then on, a request to any other host is a fault.
func (p *Page) Visit(address string) {
	p.t.Helper()
	to, err := url.Parse(address)
	errtest.Must(p.t, err)
	p.mu.Lock()
	p.host = to.Host
	p.mu.Unlock()
	run(p, chromedp.Navigate(address))
}

// TimeVisit loads address and returns the milliseconds until the frame after an element matches selector. The browser
// takes the time, so a busy test process does not add to it.
func (p *Page) TimeVisit(address, selector string) float64 {
	p.t.Helper()
	script, err := chromedp.Call(p.tab, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: fmt.Sprintf(
		`new MutationObserver(() => %s && requestAnimationFrame(() => { window.shownAt ??= performance.now(); }))
			.observe(document, { childList: true, subtree: true })`, Has(selector))})
	errtest.Must(p.t, err)
	p.Visit(address)
	p.Await("window.shownAt > 0")
	if _, err := chromedp.Call(p.tab, page.RemoveScriptToEvaluateOnNewDocument, page.RemoveScriptToEvaluateOnNewDocumentParams(script)); err != nil {
		p.t.Fatal(err)
	}
	return Eval[float64](p, "window.shownAt")
}

// Screen sets the window size and the color scheme, "light" or "dark". A width below 600 emulates a
// phone.
func (p *Page) Screen(width, height int64, scheme string) {
	p.t.Helper()
	var as []chromedp.EmulateViewportOption
	if width < 600 {
		as = append(as, chromedp.EmulateMobile, chromedp.EmulateTouch)
	}
	run(p, chromedp.EmulateViewport(width, height, as...))
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(p.tab, emulation.SetEmulatedMedia, media); err != nil {
		p.t.Fatal(err)
	}
}

// InTimeZone sets the device's time zone, such as "Asia/Kolkata".
func (p *Page) InTimeZone(name string) {
	p.t.Helper()
	_, err := chromedp.Call(p.tab, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
	errtest.Must(p.t, err)
}

// Screenshot returns a PNG of the window.
func (p *Page) Screenshot() []byte {
	p.t.Helper()
	return run(p, chromedp.CaptureScreenshot())
}

// Eval returns the value of a JavaScript expression, awaiting it if it is a promise.
func Eval[T any](p *Page, expression string) T {
	p.t.Helper()
	return run(p, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Quote returns text as a JavaScript string literal.
func Quote(text string) string {
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}

func run[T any](p *Page, action chromedp.Action[T]) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.tab, stepTimeout+10*time.Second)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	errtest.Must(p.t, err)
	return value
}
