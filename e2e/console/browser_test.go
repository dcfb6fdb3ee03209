package console

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// browser is a running Chromium.
type browser struct{ ctx context.Context }

func startBrowser(t *testing.T) browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.DisableGPU,
		chromedp.IgnoreCertErrors, // each cluster has its own CA
		chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true),
		// Each window would load parts of the browser's own interface as pages, which takes longer than the console.
		chromedp.Flag("disable-features", "Translate,InitialWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIReloadButton"),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"),
		chromedp.Flag("font-render-hinting", "none"),
		chromedp.Flag("disable-lcd-text", true),
	)
	allocator, stop := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(stop)
	ctx, cancel := chromedp.NewContext(allocator)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start Chromium (Debian: apt-get install chromium): %v", err)
	}
	return browser{ctx}
}

// tab is a window of the browser. Its methods end the test if they fail.
type tab struct {
	t   *testing.T
	ctx context.Context
}

// open loads an address in a new window. An exception in the page, or a violation of its Content-Security-Policy, fails
// the test.
func (b browser) open(t *testing.T, address string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(b.ctx, chromedp.WithNewWindow(true))
	check(t, chromedp.Do(ctx))
	messages, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for message, err := range messages {
			switch {
			case err != nil:
				return
			case message.Type == chromedp.ConsoleException, strings.Contains(message.Text, "Content Security Policy"):
				t.Errorf("%s:%d: %s", message.URL, message.Line+1, message.Text)
			case strings.Contains(message.Text, "net::"):
				t.Logf("%s: %s", message.URL, message.Text)
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	p := &tab{t, ctx}
	// a window that is slow to close would offer its token to the next test
	t.Cleanup(func() { p.do(chromedp.Navigate("about:blank")) })
	p.emulate(desktop, "light")
	p.do(chromedp.Navigate(address))
	p.await(`document.querySelector('h1')`)
	return p
}

func (p *tab) do(action chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	check(p.t, chromedp.Do(ctx, action))
}

// screen is a size in CSS pixels.
type screen struct{ width, height int64 }

var (
	desktop = screen{1280, 800}
	phone   = screen{360, 740}
)

// emulate sets the size of the window and the theme of the system. Animations are off, because they change contrasts.
func (p *tab) emulate(s screen, theme string, options ...chromedp.EmulateViewportOption) {
	p.t.Helper()
	p.do(chromedp.EmulateViewport(s.width, s.height, options...))
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: theme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}})
	check(p.t, err)
}

func (p *tab) try(expression string) (string, error) {
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx,
		chromedp.Evaluate[string]("(async () => String(await ("+expression+")))()", chromedp.EvalAwaitPromise))
}

// eval returns the value of a JavaScript expression as text.
func (p *tab) eval(format string, args ...any) string {
	p.t.Helper()
	value, err := p.try(fmt.Sprintf(format, args...))
	check(p.t, err)
	return value
}

// await waits until a JavaScript expression is true. The page may navigate meanwhile.
func (p *tab) await(format string, args ...any) {
	p.t.Helper()
	condition := fmt.Sprintf(format, args...)
	var err error
	if !eventually(func() bool {
		var value string
		value, err = p.try("Boolean(" + condition + ")")
		return value == "true"
	}) {
		p.t.Fatalf("never true: %s (error: %v)\n%s",
			condition, err, p.eval(`location.href + '\n' + document.body.innerText.slice(0, 4000)`))
	}
}

// pageText is the visible text, with one space for all white space.
const pageText = `document.body.innerText.replace(/\s+/g, ' ')`

func (p *tab) see(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await(pageText+".includes(%q)", text)
	}
}

// firstScreen is the text of the paragraphs that are completely in the window without scrolling. A link that
// stands for a command counts as that command, too.
const firstScreen = `[...document.querySelectorAll('main :is(p, pre)')]
	.filter((element) => element.checkVisibility() && element.getBoundingClientRect().bottom + scrollY <= innerHeight)
	.flatMap((element) => [element.innerText, ...[...element.querySelectorAll('.command')].map(({ title }) => title)])
	.join(' ').replace(/\s+/g, ' ')`

// seeFirst waits until the first screen has all texts at the same time, on a phone and on a desktop.
func (p *tab) seeFirst(texts ...string) {
	p.t.Helper()
	for _, size := range []screen{phone, desktop} {
		p.emulate(size, "light")
		p.await(`%q.split('\n').every((text) => `+firstScreen+`.includes(text))`, strings.Join(texts, "\n"))
	}
}

func (p *tab) seeNo(text string) {
	p.t.Helper()
	p.await("!"+pageText+".includes(%q)", text)
}

// visit goes to another view, and waits until it is loaded.
func (p *tab) visit(view string) {
	p.t.Helper()
	p.eval(`location.hash === %[1]q || new Promise((drawn) => {
		addEventListener('hashchange', () => requestAnimationFrame(drawn), { once: true });
		location.hash = %[1]q;
	})`, "#/"+view)
	p.await(`document.querySelector('main[aria-busy=false]')`)
}

// click waits for a button or link with a label, in the dialog if one is open, and clicks it.
func (p *tab) click(label string) {
	p.t.Helper()
	//nolint:lll // the lines are data
	p.await(
		`[...(document.querySelector('dialog') ?? document).querySelectorAll('a, button:not([aria-disabled=true])')].some((control) => {
		if ((control.ariaLabel ?? control.textContent) !== %q || !control.checkVisibility()) return false;
		control.focus();
		control.click();
		return true;
	})`, label)
}

// fill sets the value of a field.
func (p *tab) fill(name, value string) {
	p.t.Helper()
	p.await(`[...document.getElementsByName(%q)].some((field) => {
		field.value = %q;
		return ['input', 'change'].map((type) => field.dispatchEvent(new Event(type, { bubbles: true })));
	})`, name, value)
	p.eval(`new Promise(requestAnimationFrame)`)
}

// confirm sends the open dialog, and waits for its success.
func (p *tab) confirm(label, reason string) {
	p.t.Helper()
	p.fill("reason", reason)
	p.click(label)
	p.await(`!document.querySelector('dialog')`)
}

// change clicks the button of a change, and confirms it.
func (p *tab) change(label string) {
	p.t.Helper()
	p.click(label)
	p.confirm(label, "")
}

// download clicks a button, and returns the path of the file that it saves.
func (p *tab) download(label, pattern string) string {
	p.t.Helper()
	dir := p.t.TempDir()
	_, err := chromedp.CallBrowser(p.ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{
		Behavior: "allow", DownloadPath: dir,
	})
	check(p.t, err)
	p.click(label)
	var files []string
	if !eventually(func() bool {
		files, _ = filepath.Glob(filepath.Join(dir, pattern))
		if len(files) == 0 {
			return false
		}
		info, err := os.Stat(files[0])
		return err == nil && info.Size() > 0
	}) {
		p.t.Fatalf("%q has saved no %s\n%s", label, pattern, p.eval(pageText))
	}
	return files[0]
}

// checkAccessibility fails the test if axe-core finds anything, or if the page is wider than the window.
func (p *tab) checkAccessibility() {
	p.t.Helper()
	if p.eval(`typeof axe`) == "undefined" {
		script, err := os.ReadFile(built.axe)
		check(p.t, err)
		p.eval("(() => {%s\n})()", script)
	}
	// axe-core reads the page in several steps. The page must not be redrawn between them.
	found := p.eval(`(async () => {
		const [request, postponed] = [requestAnimationFrame, []];
		window.requestAnimationFrame = (callback) => postponed.push(callback);
		await new Promise(request);
		const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
		window.requestAnimationFrame = request;
		postponed.forEach((callback) => request(callback));
		return violations.map(({ id, nodes: [node] }) => [id, node.html, node.failureSummary].join('\n')).join('\n');
	})()`)
	if p.eval(`document.documentElement.scrollWidth > innerWidth`) == "true" {
		found += "\nthe page scrolls sideways"
	}
	if found != "" {
		p.t.Errorf("%s: %s", p.eval(`location.hash + ' at ' + innerWidth`), found)
	}
}
