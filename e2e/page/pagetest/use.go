package pagetest

import (
	"fmt"
	"slices"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// The keys that Type takes beside text.
const (
	Tab    = kb.Tab
	Enter  = kb.Enter
	Escape = kb.Escape
)

// Has is the condition that an element is there.
func Has(selector string) string { return fmt.Sprintf("!!document.querySelector(%s)", Quote(selector)) }

// Says is the condition that an element shows a text.
func Says(selector, text string) string {
	return fmt.Sprintf("[...document.querySelectorAll(%s)].some((e) => e.innerText.includes(%s))", Quote(selector), Quote(text))
}

// Expect begins to look for a condition, in each frame that the browser draws. The function that it gives waits for
// it, and tells when it first held.
func (p *Page) Expect(condition string) (held func() time.Time) {
	p.t.Helper()
	n := Eval[int](p, fmt.Sprintf(`(window.expected ??= []).push(new Promise((tell) => {
		const end = Date.now() + %d, look = () => (%s) ? tell(Date.now()) : Date.now() > end ? tell(0) : requestAnimationFrame(look);
		look();
	})) - 1`, patience.Milliseconds(), condition))
	return func() time.Time {
		p.t.Helper()
		at := Eval[int64](p, fmt.Sprintf("window.expected[%d]", n))
		if at == 0 {
			p.t.Fatalf("not within %s: %s\nthe page shows:\n%s", patience, condition, p.Text("body"))
		}
		return time.UnixMilli(at)
	}
}

// Await waits until a condition holds.
func (p *Page) Await(condition string) {
	p.t.Helper()
	p.Expect(condition)()
}

// Text is what the first such element shows; empty where there is none.
func (p *Page) Text(selector string) string {
	p.t.Helper()
	return Eval[string](p, fmt.Sprintf("document.querySelector(%s)?.innerText ?? ''", Quote(selector)))
}

// Click waits for an element, and clicks where it is.
func (p *Page) Click(selector string) {
	p.t.Helper()
	p.Await(Has(selector))
	at := Eval[[2]float64](p, fmt.Sprintf(`{
		const e = document.querySelector(%s);
		e.scrollIntoView({block: 'nearest'});
		const box = e.getClientRects()[0];
		[box.x + box.width / 2, box.y + box.height / 2]
	}`, Quote(selector)))
	run(p, chromedp.MouseClickXY(at[0], at[1]))
}

// Type presses keys, wherever the focus is.
func (p *Page) Type(keys string) {
	p.t.Helper()
	for _, key := range keys {
		events := kb.Encode(key)
		if len(events) == 3 { // the letter goes with the key, as on a keyboard: a page that takes the key gets no letter
			events[0].Text = events[1].Text
			events = slices.Delete(events, 1, 2)
		}
		for _, e := range events {
			if _, err := chromedp.Call(p.tab, input.DispatchKeyEvent, *e); err != nil {
				p.t.Fatal(err)
			}
		}
	}
}

// drawn: the page has had two frames to draw what it was told.
const drawn = "new Promise((tell) => requestAnimationFrame(() => requestAnimationFrame(() => tell(true))))"

// Go shows a view, as "#/group/main", and waits until it is drawn.
func (p *Page) Go(view string) {
	p.t.Helper()
	Eval[bool](p, "location.hash = "+Quote(view)+", "+drawn)
	p.Await(Has("main h1"))
}

// SignIn gives the page a token in place of the one that it has, and tells whether it was let in.
func (p *Page) SignIn(token string) bool {
	p.t.Helper()
	p.Go("#/sign-in")
	p.Click("#token")
	p.Type(token + Enter)
	Eval[bool](p, drawn)
	p.Await(Has("nav, .signin [role=alert]"))
	return Eval[bool](p, Has("nav"))
}

// Verbs are those for which the views, or else the one that is shown, have a button.
func (p *Page) Verbs(views ...string) (verbs []string) {
	p.t.Helper()
	if len(views) == 0 {
		verbs = Eval[[]string](p, "[...document.querySelectorAll('[data-verb]')].map((e) => e.dataset.verb)")
	}
	for _, view := range views {
		p.Go(view)
		verbs = append(verbs, p.Verbs()...)
	}
	slices.Sort(verbs)
	return slices.Compact(verbs)
}

// Button is the selector of a verb's buttons.
func Button(verb string) string { return fmt.Sprintf("[data-verb=%q]", verb) }

// Ask clicks a button, and gives what its dialog says once it waits for an answer, or has ended.
func (p *Page) Ask(button string) string {
	p.t.Helper()
	p.Click(button)
	p.Await(Has(`dialog [data-step]:not([data-step="running"])`))
	return p.Text("dialog")
}

// Answer clicks "yes" or "no" where the dialog asks.
func (p *Page) Answer(answer string) {
	p.t.Helper()
	if button := fmt.Sprintf("dialog [data-answer=%q]", answer); Eval[bool](p, Has(button)) {
		p.Click(button)
	}
}

// End waits for the verb's end and closes its dialog. The exit code is -1 where the call itself was refused.
func (p *Page) End() (exit int, text string) {
	p.t.Helper()
	p.Await(Has(`dialog [data-step="ended"]`))
	exit, text = Eval[int](p, "Number(document.querySelector('dialog [data-step]').dataset.exit ?? -1)"), p.Text("dialog")
	p.Close()
	return exit, text
}

// Close closes the dialog.
func (p *Page) Close() {
	p.t.Helper()
	p.Type(Escape)
	p.Await(Has("dialog:empty"))
}

// Press clicks a button, agrees, and waits for the end.
func (p *Page) Press(button string) (exit int, text string) {
	p.t.Helper()
	p.Ask(button)
	p.Answer("yes")
	return p.End()
}
