// Command browser drives a headless Chromium for the console tests. Package internal/test/browser
// starts it and sends it JSON-RPC calls on standard input. It is a module of its own, so that the
// main module does not depend on chromedp.
//
// Usage: browser CHROMIUM BASE_URL
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// pageTimeout is how long a page may take on a busy machine.
const pageTimeout = time.Minute

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: browser CHROMIUM BASE_URL")
		os.Exit(2)
	}
	if err := serve(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "browser:", err)
		os.Exit(1)
	}
}

// serve answers calls until standard input is closed. Chromium can reach only 127.0.0.1.
func serve(chromium, base string) error {
	alloc, stop := chromedp.NewExecAllocator(context.Background(), chromedp.ExecPath(chromium),
		chromedp.Headless, chromedp.NoSandbox, chromedp.DisableGPU, chromedp.StartTimeout(2*pageTimeout),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-popup-blocking", true), chromedp.Flag("disable-background-timer-throttling", true))
	defer stop()
	b := &Browser{base: base}
	ctx, end := chromedp.NewContext(alloc, chromedp.WithListener(b.onEvent))
	defer end()
	b.ctx = ctx
	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		return fmt.Errorf("starting %s: %w", chromium, err)
	}
	server := rpc.NewServer()
	if err := server.Register(b); err != nil {
		return err
	}
	server.ServeCodec(jsonrpc.NewServerCodec(struct {
		io.Reader
		io.WriteCloser
	}{os.Stdin, os.Stdout}))
	return nil
}

// Browser has the methods that a test can call.
type Browser struct {
	ctx  context.Context //nolint:containedctx // chromedp keeps the browser in a context
	base string

	mu       sync.Mutex // guards problems
	problems []string
}

// Step is one action on a page. Target is a URL for Navigate. Otherwise it selects an element: by
// XPath if it begins with "//", and else by CSS.
type Step struct {
	Action, Target, Keys string
}

// Screen is the width of a screen and its colour scheme, "light" or "dark".
type Screen struct {
	Width  int64
	Scheme string
}

// Do performs a step.
func (b *Browser) Do(s Step, _ *struct{}) error {
	var action chromedp.Action[chromedp.Void]
	var err error
	switch {
	case s.Action == "Navigate":
		action = chromedp.Navigate(s.Target)
	case s.Action == "Press":
		action = chromedp.KeyEvent(s.Keys)
	case strings.HasPrefix(s.Target, "//"):
		action, err = elementAction(s, s.Target)
	default:
		action, err = elementAction(s, chromedp.CSS(s.Target))
	}
	if err != nil {
		return err
	}
	return run(b, action, new(chromedp.Void))
}

func elementAction[S chromedp.Selectable](s Step, element S) (chromedp.Action[chromedp.Void], error) {
	switch s.Action {
	case "Type":
		return chromedp.SendKeys(element, s.Keys), nil
	case "Focus":
		return chromedp.Focus(element), nil
	case "Click":
		return chromedp.Click(element), nil
	case "WaitVisible":
		return chromedp.WaitVisible(element), nil
	}
	return nil, fmt.Errorf("unknown action %q", s.Action)
}

// Evaluate runs JavaScript on the page and returns its value.
func (b *Browser) Evaluate(script string, value *json.RawMessage) error {
	return run(b, chromedp.Evaluate[json.RawMessage](script), value)
}

// Emulate changes the screen.
func (b *Browser) Emulate(s Screen, _ *struct{}) error {
	scheme := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: s.Scheme}}}
	return run(b, chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		if err := chromedp.Do(ctx, chromedp.EmulateViewport(s.Width, 800)); err != nil {
			return err
		}
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, scheme)
		return err
	}), new(chromedp.Void))
}

// Screenshot returns the whole page as a PNG image.
func (b *Browser) Screenshot(_ struct{}, png *[]byte) error {
	return run(b, chromedp.FullScreenshot(100), png)
}

// Problems returns the script errors, policy violations and requests outside the base URL so far.
func (b *Browser) Problems(_ struct{}, problems *[]string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	*problems = append([]string{}, b.problems...)
	return nil
}

func run[T any](b *Browser, action chromedp.Action[T], result *T) (err error) {
	ctx, cancel := context.WithTimeout(b.ctx, pageTimeout)
	defer cancel()
	if *result, err = chromedp.Run(ctx, action); err != nil {
		text, _ := chromedp.Run(b.ctx, chromedp.Text(chromedp.CSS("body")))
		return fmt.Errorf("%w; the page is:\n%s", err, text)
	}
	return nil
}

func (b *Browser) onEvent(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.addProblem("the script failed: " + e.ExceptionDetails.Text)
	case *log.EventEntryAdded: // for example, a violation of the content security policy
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork {
			b.addProblem(e.Entry.Text)
		}
	case *network.EventRequestWillBeSent:
		// A blob is in the browser's memory, and its URL contains the origin of the page that has made it.
		if !strings.HasPrefix(strings.TrimPrefix(e.Request.URL, "blob:"), b.base) {
			b.addProblem("a request to " + e.Request.URL)
		}
	}
}

func (b *Browser) addProblem(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = append(b.problems, text)
}
