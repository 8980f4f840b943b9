package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/admintest"
	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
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

// TestConsole uses the console as an operator does, with the keyboard, while clients publish.
func TestConsole(t *testing.T) {
	skipShort(t)
	authority := admintest.New(t)
	cert, key := authority.Issue("mqtt.plant.example", "")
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
	if field := browser.Value[string](b, `document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true })); document.activeElement.name`); field != "q" {
		t.Errorf("the key / moves to %q", field)
	}
	b.Do("finding the client", browser.Press("bot-7"+browser.Enter), browser.WaitVisible(`input[value="bot-7"]`),
		browser.Focus(`//a[.='robot-7']`), browser.Press(browser.Enter), browser.WaitVisible("#client"))
	b.Picture("client", "client?id=robot-7")
	b.Do("disconnecting it", browser.Focus(`//button[.='Disconnect']`), browser.Press(browser.Enter), browser.WaitVisible(".note[role=status]"))
	if reason := target.awaitEnd(t); reason != 0x98 {
		t.Errorf("the client was told 0x%02X", reason)
	}
	b.Open("audit", "#entries")
	b.Do("reading the audit log", browser.WaitVisible(`//tr[contains(.,'Session.DisconnectSession') and contains(.,'robot-7')]`))

	for _, id := range strangeNames() {
		b.Open("clients", "#found")
		links := browser.Value[[]string](b, `Array.from(document.querySelectorAll('#found th a'), (a) => a.textContent)`)
		at := -1
		for i, text := range links {
			if text == id {
				at = i
			}
		}
		if at < 0 {
			t.Errorf("%.40q is not among %.300q", id, links)
			continue
		}
		browser.Value[bool](b, fmt.Sprintf(`document.querySelectorAll('#found th a')[%d].click(); true`, at))
		b.Do("opening its page", browser.WaitVisible("#client"))
		if got := browser.Value[string](b, `document.querySelector('h1').textContent`); got != id {
			t.Errorf("the page of %.40q is that of %.40q", id, got)
		}
		if title := browser.Value[string](b, `document.title`); !strings.HasPrefix(title, id[:15]) {
			t.Errorf("title %.60q", title)
		}
	}

	for name, path := range map[string]string{
		"overview": "", "clients": "clients", "client-offline": "client?id=oven-2", "client-unknown": "client?id=nobody", "topics": "topics", "topic": "topics?topic=plant/4/state", "nodes": "nodes", "losses": "losses", "events": "events", "bans": "bans", "audit": "audit",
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
	b.Picture("overview-down", "")
	b.Do("logging out", browser.Click(`//button[.='Log out']`), browser.WaitVisible("#key"))
}
