package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// strangeNames are client ids that a page must show as they are.
func strangeNames() []string {
	return []string{`<img src=x onerror="document.title='broken'">`, `it's "quoted" & 50%`, strings.Repeat("long/", 200)}
}

// createKey returns an API key for the console.
func createKey(t *testing.T, n *clustertest.Node) (key string) {
	t.Helper()
	await(t, func() error { // a busy machine may have no majority for a moment
		r := n.Admin(t.Context(), "api-key", "create")
		words := strings.Fields(r.Stdout)
		if r.Code != 0 || len(words) == 0 {
			return fmt.Errorf("no API key: %+v", r)
		}
		key = words[len(words)-1]
		return nil
	})
	return key
}

// TestSystemConsole uses the console as an operator does, with the keyboard, while clients publish.
func TestSystemConsole(t *testing.T) {
	t.Parallel()
	skipShort(t)
	authority := certtest.NewCA()
	cert, key := authority.Issue("mqtt.plant.example").Files(t)
	nodes := startCluster(t, 2, "max_client_id_size = 2000", "max_offline_messages = 10", "listener.http.default.http_modules = [console]",
		"listener.ssl.plant = 127.0.0.1:0", "listener.ssl.plant.certfile = "+cert, "listener.ssl.plant.keyfile = "+key)
	b := browser.Start(t, "http://"+nodes[0].HTTP+"/console/")
	secret := createKey(t, nodes[0])

	for i, id := range append(strangeNames(), "press-4", "oven-2", "scanner-11") {
		c := connect(t, who{Addr: nodes[i%2].MQTT, ID: id, Version: 5, Durable: true, User: "plant"})
		c.subscribe(t, fmt.Sprintf("plant/%d/#", i), 1)
		c.subscribe(t, "$share/loggers/plant/#", 1)
		if id == "oven-2" || id == "scanner-11" {
			c.close()
		}
	}
	target := connect(t, who{Addr: nodes[0].MQTT, ID: "robot-7", Version: 5, Durable: true, User: "plant"})
	target.subscribe(t, "plant/robots/+", 1)

	b.Open("", "#key") // it asks for a key
	b.Picture("login", "login")
	b.Do("logging in", browser.Type("#key", secret+browser.Enter), browser.WaitVisible("#charts"))

	chart := `document.querySelector('#chart-messages .line.l0')?.getAttribute('d') ?? ''`
	before := browser.Value[string](b, chart)
	load, stop := context.WithCancel(t.Context())
	defer stop()
	var publishing sync.WaitGroup
	defer publishing.Wait()
	defer stop()
	publisher := connect(t, who{Addr: nodes[0].MQTT, ID: "gateway", Version: 5})
	publisher.publish(t, "plant/4/state", `{"temperature":21.5,"unit":"°C"}`, 1, true)
	publisher.publish(t, "plant/5/image", "\x89PNG\r\n\x1a\n\x00\x01", 1, true)
	publishing.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for i := 0; load.Err() == nil; i++ {
			<-tick.C
			_ = publisher.tryPublish(fmt.Sprintf("plant/%d/level", i%7), "7", 1, false) // refused while a busy machine has no majority
		}
	})
	await(t, func() error {
		if now := browser.Value[string](b, chart); now == before || now == "" {
			return errors.New("the chart of messages does not move")
		}
		if v := browser.Value[string](b, `document.querySelector('#chart-messages .l0 b').textContent`); v == "0" {
			return errors.New("no messages come in")
		}
		return nil
	})

	b.Open("clients", "#found")
	const pressSlash = `document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true })); document.activeElement.name`
	if field := browser.Value[string](b, pressSlash); field != "q" {
		t.Errorf("the key / moves to %q", field)
	}
	b.Do("finding the client", browser.Press("bot-7"+browser.Enter), browser.WaitVisible(`input[value="bot-7"]`),
		browser.Focus(`//a[.='robot-7']`), browser.Press(browser.Enter), browser.WaitVisible("#client"))
	expectPart(t, b, "client?id=robot-7", `//dt[.='Keep-alive'] and //dt[.='Expires']`)
	b.Picture("client", "client?id=robot-7")
	b.Do("disconnecting it", browser.Focus(`//button[.='Disconnect']`), browser.Press(browser.Enter), browser.WaitVisible("#result [role=status]"))
	if reason := target.awaitEnd(t); reason != 0x98 {
		t.Errorf("the client was told 0x%02X", reason)
	}
	expectPart(t, b, "audit", `//tr[contains(.,'Session.DisconnectSession') and contains(.,'robot-7')]`)

	for _, id := range strangeNames() {
		await(t, func() error { // a node may not respond in time on a busy machine
			b.Open("clients", "#found")
			links := browser.Value[[][2]string](b, `Array.from(document.querySelectorAll('#found tbody th a'), (a) => [a.textContent, a.search])`)
			at := slices.IndexFunc(links, func(link [2]string) bool { return link[0] == id })
			if at < 0 {
				return fmt.Errorf("%.40q is not among %.300q", id, links)
			}
			expectPart(t, b, "client"+links[at][1], `//div[@id='client']`)
			return nil
		})
		if got := browser.Value[string](b, `document.querySelector('h1').textContent`); got != id {
			t.Errorf("the page of %.40q is that of %.40q", id, got)
		}
		if title := browser.Value[string](b, `document.title`); !strings.HasPrefix(title, id[:15]) {
			t.Errorf("title %.60q", title)
		}
	}

	useClientList(t, b, nodes[1])
	manageUser(t, b)
	changeSetting(t, b)

	for name, path := range map[string]string{
		"permissions": "permissions", "settings": "settings",
		"overview": "", "clients": "clients", "client-offline": "client?id=oven-2", "client-unknown": "client?id=nobody", "topics": "topics",
		"topic": "topics?topic=plant/4/state", "nodes": "nodes", "losses": "losses", "events": "events", "bans": "bans", "audit": "audit",
	} {
		b.Picture(name, path)
	}
	stop()
	publishing.Wait()
	nodes[1].Kill()
	await(t, func() error {
		b.Open("", "#problems")
		if text := browser.Value[string](b, `document.querySelector('#problems').textContent`); !strings.Contains(text, nodes[1].Name+" has been down") {
			return fmt.Errorf("the problems are %q", text)
		}
		return nil
	})
	checkOverviewControls(t, b)
	b.Picture("overview-down", "")
	b.Do("logging out", browser.Click(`//button[.='Log out']`), browser.WaitVisible("#key"))
}

// expectPart reloads a page until it has an element, because a node may not respond in time on a busy machine.
func expectPart(t *testing.T, b *browser.Browser, path, xpath string) {
	t.Helper()
	await(t, func() error {
		b.Open(path, "main")
		if !browser.Value[bool](b, fmt.Sprintf(`document.evaluate(%q, document, null, XPathResult.BOOLEAN_TYPE).booleanValue`, xpath)) {
			return fmt.Errorf("%s lacks %s: %.2000s", path, xpath, browser.Value[string](b, `document.querySelector('main').innerText`))
		}
		return nil
	})
}

// submitForm fills in a form of a page and sends it, until the console confirms the action.
func submitForm(t *testing.T, b *browser.Browser, path string, steps ...browser.Step) {
	t.Helper()
	await(t, func() error {
		b.Open(path, "main")
		b.Do("sending the form of "+path, append(steps, browser.WaitVisible("#result [role=status], #refusal, .page-error"))...)
		if text := browser.Value[string](b, `document.querySelector('#refusal, .page-error main')?.innerText ?? ''`); text != "" {
			return errors.New(text)
		}
		return nil
	})
}

// useClientList expects press-4, scanner-11 and one of the strange names on the node n.
func useClientList(t *testing.T, b *browser.Browser, n *clustertest.Node) {
	t.Helper()
	onNode := "clients?node=" + url.QueryEscape(n.Name)
	expectPart(t, b, onNode, `//p[.='3 matching clients']`)
	reversed := browser.Value[string](b, `document.querySelector('[aria-sort=ascending] a').search`)
	expectPart(t, b, "clients"+reversed, `//tbody[count(tr)=3 and tr[1]/th='scanner-11' and tr[2]/th='press-4']`)
	expectPart(t, b, "topics", `//tr[td='loggers' and td='6']`) // the members of the shared group on both nodes

	connect(t, who{Addr: n.MQTT, ID: "selected", Version: 5, Durable: true})
	expectPart(t, b, "clients?q=selected", `//tr[th='selected' and td='online']`)
	b.Do("disconnecting the selected client", browser.Click("#select-all"), browser.Click(`//button[.='Disconnect the selected clients']`),
		browser.WaitVisible("[role=status]"))
}

// manageUser adds a user whose name looks like markup, and gives the user a rule.
func manageUser(t *testing.T, b *browser.Browser) {
	t.Helper()
	const user = "<i>ann</i>"
	submitForm(t, b, "users", browser.Type("#new-user", user), browser.Type("[type=password]", "a password"+browser.Enter))
	submitForm(t, b, "user?name="+url.QueryEscape(user), browser.Type("#rule-topic", "lab/#"+browser.Enter))
	expectPart(t, b, "users", `//tr[th='`+user+`' and td='1']`)
	expectPart(t, b, "permissions?access=read&topic=lab/1&user="+url.QueryEscape(user), `//p[@id='decision']/b[.='Allowed']`)
}

// changeSetting sets a value on all nodes, and finds the change in the audit log.
func changeSetting(t *testing.T, b *browser.Browser) {
	t.Helper()
	const page = "setting?key=max_inflight_messages"
	submitForm(t, b, page, browser.Type("[name=value]", "77"+browser.Enter))
	expectPart(t, b, page, `count(//td[.='77'])=2`)
	expectPart(t, b, "audit", `//tr[contains(.,'max_inflight_messages=77')] and not(//b[contains(.,'ShowAudit')])`)
}

// checkOverviewControls needs the overview with a node that is down.
func checkOverviewControls(t *testing.T, b *browser.Browser) {
	t.Helper()
	when := browser.Value[string](b, `(() => {
		const plot = document.querySelector('.plot');
		plot.dispatchEvent(new PointerEvent('pointermove', { bubbles: true, clientX: plot.getBoundingClientRect().right }));
		return document.querySelector('.when').textContent;
	})()`)
	if _, err := time.Parse("15:04:05 UTC", when); err != nil {
		t.Errorf("the time under the pointer: %v", err)
	}
	const toggleProblems = `document.querySelector('#incident-details summary').click(); true` // in one step, as a refresh may replace the element
	browser.Value[bool](b, toggleProblems)
	b.Open("?range=6h", `//a[@aria-current and .='6 hours']`)
	if !browser.Value[bool](b, `document.querySelector('#incident-details').open`) {
		t.Error("the details did not stay open")
	}
	browser.Value[bool](b, toggleProblems)
}
