package pagetest

import (
	"fmt"
	"slices"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// Special keys for Type.
const (
	Tab    = kb.Tab
	Enter  = kb.Enter
	Escape = kb.Escape
)

// Has returns a condition that is true if an element matches selector.
func Has(selector string) string { return fmt.Sprintf("!!document.querySelector(%s)", Quote(selector)) }

// HasText returns a condition that is true if a matching element contains text.
func HasText(selector, text string) string {
	return fmt.Sprintf("[...document.querySelectorAll(%s)].some((e) => e.innerText.includes(%s))", Quote(selector), Quote(text))
}

// Expect starts evaluating condition on every animation frame. held waits for it and returns the
// time when it first became true.
func (p *Page) Expect(condition string) (held func() time.Time) {
	p.t.Helper()
	n := Eval[int](p, fmt.Sprintf(`(window.expected ??= []).push(new Promise((tell) => {
		const end = Date.now() + %d, look = () => (%s) ? tell(Date.now()) : Date.now() > end ? tell(0) : requestAnimationFrame(look);
		look();
	})) - 1`, stepTimeout.Milliseconds(), condition))
	return func() time.Time {
		p.t.Helper()
		at := Eval[int64](p, fmt.Sprintf("window.expected[%d]", n))
		if at == 0 {
			p.t.Fatalf("not within %s: %s\nthe page shows:\n%s", stepTimeout, condition, p.Text("body"))
		}
		return time.UnixMilli(at)
	}
}

// Await waits until condition is true.
func (p *Page) Await(condition string) {
	p.t.Helper()
	p.Expect(condition)()
}

// Text returns the text of the first matching element, or "".
func (p *Page) Text(selector string) string {
	p.t.Helper()
	return Eval[string](p, fmt.Sprintf("document.querySelector(%s)?.innerText ?? ''", Quote(selector)))
}

// Click waits for an element and clicks its center.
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

// Type sends key presses to the focused element.
func (p *Page) Type(keys string) {
	p.t.Helper()
	for _, key := range keys {
		events := kb.Encode(key)
		if len(events) == 3 { // send the character with keydown, so that preventDefault suppresses it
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

// drawn is a promise that resolves after two animation frames.
const drawn = "new Promise((tell) => requestAnimationFrame(() => requestAnimationFrame(() => tell(true))))"

// Go opens a view, such as "#/group/main", and waits until it is rendered.
func (p *Page) Go(view string) {
	p.t.Helper()
	Eval[bool](p, "location.hash = "+Quote(view)+", "+drawn)
	p.Await(Has("main h1"))
}

// SignIn replaces the page's token and reports whether it was accepted.
func (p *Page) SignIn(token string) bool {
	p.t.Helper()
	p.Go("#/sign-in")
	p.Click("#token")
	p.Type(token + Enter)
	Eval[bool](p, drawn)
	p.Await(Has("nav, .signin [role=alert]"))
	return Eval[bool](p, Has("nav"))
}

// Commands returns the commands that have an enabled button in views, by default the current view.
func (p *Page) Commands(views ...string) (commands []string) {
	p.t.Helper()
	if len(views) == 0 {
		commands = Eval[[]string](p, "[...document.querySelectorAll('[data-verb]:not([aria-disabled])')].map((e) => e.dataset.verb)")
	}
	for _, view := range views {
		p.Go(view)
		commands = append(commands, p.Commands()...)
	}
	slices.Sort(commands)
	return slices.Compact(commands)
}

// Button returns the selector for a command's enabled buttons.
func Button(command string) string {
	return fmt.Sprintf("[data-verb=%q]:not([aria-disabled])", command)
}

// Disabled returns the selector for a command's disabled buttons whose reason contains why.
func Disabled(command, why string) string {
	return fmt.Sprintf("[data-verb=%q][aria-disabled][title*=%q]", command, why)
}

// OpenDialog clicks a button and returns the dialog's text once the command prompts or exits.
func (p *Page) OpenDialog(button string) string {
	p.t.Helper()
	p.Click(button)
	p.Await(Has(`dialog [data-step]:not([data-step="running"])`))
	return p.Text("dialog")
}

// Answer clicks "yes" or "no" if the dialog is prompting.
func (p *Page) Answer(answer string) {
	p.t.Helper()
	if button := fmt.Sprintf("dialog [data-answer=%q]", answer); Eval[bool](p, Has(button)) {
		p.Click(button)
	}
}

// WaitExit waits for the command to exit and closes its dialog. exit is -1 if the API refused the
// request.
func (p *Page) WaitExit() (exit int, text string) {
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

// Press clicks a button, confirms and returns the result of WaitExit.
func (p *Page) Press(button string) (exit int, text string) {
	p.t.Helper()
	p.OpenDialog(button)
	p.Answer("yes")
	return p.WaitExit()
}
