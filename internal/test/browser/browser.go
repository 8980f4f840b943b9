// Package browser lets tests use the web console in a real Chromium and take pictures of its pages.
// The program in scripts/browser drives Chromium, so that this module does not depend on chromedp.
package browser

import (
	_ "embed"
	"io"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// Browser is a Chromium that can reach only 127.0.0.1.
type Browser struct {
	t      *testing.T
	driver *rpc.Client
	base   string
}

// Start returns a browser for pages below base, or skips the test if Chromium is not installed.
// A request outside base, a script error or a violation of the page's policy fails the test.
func Start(t *testing.T, base string) *Browser {
	t.Helper()
	suite.RequireSystemName(t)
	chromium, program := findChromium(t), filepath.Join(t.TempDir(), "browser")
	source := filepath.Join(repositoryRoot(), "scripts", "browser")
	if out, err := exec.CommandContext(t.Context(), "go", "-C", source, "build", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", source, err, out)
	}
	cmd := exec.Command(program, chromium, base) // it stops Chromium and exits when its input is closed
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	responses, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	b := &Browser{t: t, base: base, driver: jsonrpc.NewClient(struct {
		io.Reader
		io.WriteCloser
	}{responses, requests})}
	t.Cleanup(func() {
		defer func() { _, _ = b.driver.Close(), cmd.Wait() }()
		var problems []string
		b.call("reading the browser's errors", "Problems", struct{}{}, &problems)
		for _, p := range problems {
			t.Error(p)
		}
	})
	return b
}

func findChromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("needs chromium, to use the console in a browser")
	return ""
}

func repositoryRoot() string {
	root := "."
	for _, err := os.Stat("go.mod"); err != nil; _, err = os.Stat(filepath.Join(root, "go.mod")) {
		root = filepath.Join(root, "..")
	}
	return root
}

// call runs a method of the driver. If it fails, so does the test, with what in the message.
func (b *Browser) call(what, method string, argument, result any) {
	b.t.Helper()
	if err := b.driver.Call("Browser."+method, argument, result); err != nil {
		b.t.Fatalf("%s: %v", what, err)
	}
}

// Step is one action on a page. A selector is XPath if it begins with "//", and otherwise CSS.
type Step struct {
	Action, Target, Keys string
}

// Keys for Type and Press.
const (
	Enter  = "\r"
	Delete = "\u007f"
)

// Type types keys into an element.
func Type(selector, keys string) Step { return Step{"Type", selector, keys} }

// Press types keys into the element that has the focus.
func Press(keys string) Step { return Step{"Press", "", keys} }

// Focus moves the focus to an element.
func Focus(selector string) Step { return Step{"Focus", selector, ""} }

// Click clicks an element.
func Click(selector string) Step { return Step{"Click", selector, ""} }

// WaitVisible waits until an element is visible.
func WaitVisible(selector string) Step { return Step{"WaitVisible", selector, ""} }

// Do runs steps in order. If one fails, so does the test, with what in the message.
func (b *Browser) Do(what string, steps ...Step) {
	b.t.Helper()
	for _, s := range steps {
		b.call(what, "Do", s, new(struct{}))
	}
}

// Value runs JavaScript on the page and returns its value, which must not be null or undefined.
func Value[T any](b *Browser, script string) (value T) {
	b.t.Helper()
	b.call(script, "Evaluate", script, &value)
	return value
}

// Open loads a page and waits until the element that part selects is visible.
func (b *Browser) Open(path, part string) {
	b.t.Helper()
	b.Do("opening "+path, Step{"Navigate", b.base + path, ""}, WaitVisible(part))
}

// Screen is the width of a screen and its colour scheme, "light" or "dark".
type Screen struct {
	Name   string
	Width  int64
	Scheme string
}

// Wide is a desktop screen.
var Wide = Screen{"wide", 1280, "light"}

// Use emulates a screen.
func (b *Browser) Use(s Screen) {
	b.t.Helper()
	b.call("emulating a "+s.Name+" screen", "Emulate", s, new(struct{}))
}

//go:embed contrast.js
var findFaintTexts string

// PNG returns a picture of a whole page. It calls CheckLayout.
func (b *Browser) PNG(path string, s Screen) []byte {
	b.t.Helper()
	b.Use(s)
	b.Open(path, "main")
	return b.capture(path, s)
}

// CheckLayout fails the test if the open page is wider than the screen, or has a faint text.
func (b *Browser) CheckLayout(path string, s Screen) {
	b.t.Helper()
	if over := Value[int](b, `document.documentElement.scrollWidth - document.documentElement.clientWidth`); over > 0 {
		b.t.Errorf("%s is %d pixels wider than a %s screen", path, over, s.Name)
	}
	if faint := Value[[]string](b, findFaintTexts); len(faint) > 0 {
		b.t.Errorf("%s has too little contrast on a %s screen: %q", path, s.Name, faint)
	}
}

func (b *Browser) capture(path string, s Screen) []byte {
	b.t.Helper()
	b.CheckLayout(path, s)
	var png []byte
	b.call("taking a picture of "+path, "Screenshot", struct{}{}, &png)
	return png
}

// Picture writes a page on a wide screen and on a phone into dist/console of the repository, two
// pages also in the dark.
func (b *Browser) Picture(name, path string) {
	b.t.Helper()
	screens := []Screen{Wide, {"phone", 360, "light"}}
	if name == "overview" || name == "client" {
		screens = append(screens, Screen{"wide-dark", 1280, "dark"}, Screen{"phone-dark", 360, "dark"})
	}
	for _, s := range screens {
		b.writePicture(name, s, b.PNG(path, s))
	}
	b.Use(Wide)
}

// PictureCurrent is Picture for the open page, in light and dark. It does not reload the page, which would end a stream.
func (b *Browser) PictureCurrent(name string) {
	b.t.Helper()
	for _, s := range []Screen{{"phone", 390, "light"}, {"phone-dark", 390, "dark"}, {"wide-dark", 1280, "dark"}, Wide} {
		b.Use(s)
		b.writePicture(name, s, b.capture(name, s))
	}
}

func (b *Browser) writePicture(name string, s Screen, png []byte) {
	b.t.Helper()
	dir := filepath.Join(repositoryRoot(), "dist", "console")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+"-"+s.Name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}
