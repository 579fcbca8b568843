// Package pagetest uses the page in a headless Chromium, as a person does: with clicks and keys. Whatever else a
// test looks at, it fails where the page asks another host, breaks its Content-Security-Policy, or throws.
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
	"github.com/chromedp/chromedp"
)

// patience is for one step. A verb that moves a master can take this long.
const patience = 90 * time.Second

// Page is one tab in a browser of its own.
type Page struct {
	t   testing.TB
	tab context.Context //nolint:containedctx // it is how chromedp names a tab

	mu     sync.Mutex
	host   string
	faults []string
}

// Open starts the chromium on PATH and shows an address in it, until the test ends.
func Open(t testing.TB, address string) *Page {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v; this installs it: .ci/install page", err)
	}
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(program), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		// Chromium's own services find no host. A request of the page is seen before that.
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-lcd-text", true), chromedp.Flag("font-render-hinting", "none"), chromedp.StartTimeout(patience))
	browser, end := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(end)
	tab, closeTab := chromedp.NewContext(browser)
	t.Cleanup(closeTab)
	p := &Page{t: t, tab: tab}
	if err := chromedp.Listen(tab, p.hear); err != nil {
		t.Fatalf("starting %s: %v", program, err)
	}
	p.watchConsole()
	p.Screen(1280, 800, "light")
	p.Visit(address)
	return p
}

func (p *Page) hear(event any) {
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
			// The browser notes each call that fails, as one without a token does.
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

// Faults takes what the page did wrong so far. Those that nobody takes fail the test.
func (p *Page) Faults() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	faults := p.faults
	p.faults = nil
	return slices.Compact(faults)
}

// Visit loads an address. From then on each other host is a foreign one.
func (p *Page) Visit(address string) {
	p.t.Helper()
	to, err := url.Parse(address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	p.host = to.Host
	p.mu.Unlock()
	run(p, chromedp.Navigate(address))
}

// Screen gives the window a size, and a scheme of "light" or "dark". A narrow one is a phone's.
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

// Screenshot is a PNG of the window.
func (p *Page) Screenshot() []byte {
	p.t.Helper()
	return run(p, chromedp.CaptureScreenshot())
}

// Eval gives the value of a JavaScript expression, and waits for it where it is a promise.
func Eval[T any](p *Page, expression string) T {
	p.t.Helper()
	return run(p, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Quote makes a JavaScript string of a text.
func Quote(text string) string {
	quoted, _ := json.Marshal(text) // a string has no error
	return string(quoted)
}

func run[T any](p *Page, action chromedp.Action[T]) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.tab, patience+10*time.Second)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	if err != nil {
		p.t.Fatal(err)
	}
	return value
}
