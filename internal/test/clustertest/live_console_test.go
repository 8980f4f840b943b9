package clustertest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

// markup is a valid client id and topic level, which a page must show as text.
const markup = `<img src=x onerror="document.title='broken'">`

// TestSystemLiveConsole follows messages in a browser that is connected to one node, while the clients use the other.
func TestSystemLiveConsole(t *testing.T) {
	t.Parallel()
	skipShort(t)
	nodes := startCluster(t, 2, "listener.http.default.http_modules = [console]")
	b := browser.Start(t, "http://"+nodes[0].HTTP+"/console/")
	b.Open("messages", "#key")
	b.Do("logging in", browser.Type("#key", createKey(t, nodes[0])+browser.Enter), browser.WaitVisible("#subscribe"))

	sleeper := connect(t, who{Addr: nodes[1].MQTT, ID: "sleeper", Version: 5, Durable: true})
	sleeper.subscribe(t, "plant/#", 2)
	sleeper.close()
	device := connect(t, who{Addr: nodes[1].MQTT, ID: markup, Version: 5})
	device.publish(t, "plant/state", `{"temperature":21.5}`, 2, true)

	useTestClient(t, b, func() { device.publish(t, "plant/"+markup, markup, 2, false) })
	expectPart(t, b, "client?id=sleeper", `count(//*[@id='messages']//td[@data-label='age']/time[contains(.,'s') or contains(.,' min')]) = 3`)
	expectPart(t, b, "topics?show=retained", `//td[@data-label='age']/time[contains(.,' s') or contains(.,' ms') or contains(.,' min')]`)
	b.PictureCurrent("retained")

	expectPart(t, b, "client?id="+url.QueryEscape(markup), `//dt[.='Last packet'] and starts-with(//dt[.='From the client']/following::dd, '2 messages')`)
	b.PictureCurrent("client-traffic")
	b.Do("tracing the client", browser.Click(`//a[.='Trace']`), browser.WaitVisible("[data-stream] button:enabled"), browser.Click("[data-stream] button"),
		browser.WaitVisible(`//tr[contains(.,'Starting trace')]`))
	device.publish(t, "plant/"+markup, markup, 2, false)
	b.Do("waiting for the packets", browser.WaitVisible(`//tr[td='broker' and contains(.,'PUBCOMP')]`))
	expectTexts(t, b, "#lines .payload", markup)
	b.PictureCurrent("trace-client")
	b.Do("stopping any trace", browser.Click(`//button[.='Stop any running trace']`), browser.WaitVisible(`//button[.='Start the trace']`))

	findMistypedTopic(t, b, nodes[0], func(topic string) { device.publish(t, topic, markup, 2, false) })

	expectPart(t, b, "events?q=ONERROR+connected", `count(//tbody/tr) = 1`)
	expectTexts(t, b, "#events tbody a", markup)
	b.PictureCurrent("events-search")
	manageSink(t, b, nodes[1])

	b.Open("sink?type=kafka", "#sink")
	b.PictureCurrent("sink-new")
	b.Do("adding a Kafka sink", browser.Type("[name=name]", "records"), browser.Type("[name=topic]", "records/#"),
		browser.Type("[name=url]", kafkatest.New(t, kfake.SeedTopics(1, "records")).URL()+browser.Enter), browser.WaitVisible("#test"),
		browser.Click(`//button[.='Test the sink']`), browser.WaitVisible("#tested"))
	expectTexts(t, b, "#tested .state", "passed", "passed")
}

// expectTexts checks the texts of some elements, and that no text has become an element.
func expectTexts(t *testing.T, b *browser.Browser, selector string, want ...string) {
	t.Helper()
	got := browser.Value[[]string](b, fmt.Sprintf(`Array.from(document.querySelectorAll(%q), (e) => e.textContent)`, selector))
	if images := browser.Value[int](b, `document.images.length`); !slices.Equal(got, want) || images > 0 {
		t.Errorf("%s has %q, want %q; the page has %d images", selector, got, want, images)
	}
}

// useTestClient expects a retained message on plant/state.
func useTestClient(t *testing.T, b *browser.Browser, publishMarkup func()) {
	t.Helper()
	const subscribe = "[data-stream] button:enabled"
	b.Open("messages?filter=a/%23/b", subscribe)
	b.Do("subscribing to an invalid filter", browser.Click(subscribe), browser.WaitVisible(`//*[@role='alert' and contains(.,'Invalid topic')]`))
	b.Open("messages?filter=plant/%23", subscribe)
	b.Do("subscribing", browser.Click(subscribe), browser.WaitVisible(`//tr[contains(.,'retained')]`))
	publishMarkup()
	b.Do("publishing while subscribed", browser.WaitVisible("#received tr + tr"), browser.Type("[name=topic]", "plant/console"),
		browser.Type("[name=payload]", "hello"+browser.Enter), browser.WaitVisible("#result .ok"), browser.WaitVisible(`//td[.='hello']`))
	expectTexts(t, b, "#received th bdi", "plant/console", "plant/"+markup, "plant/state")
	expectTexts(t, b, "#received .payload", "hello", markup, `{"temperature":21.5}`)
	b.PictureCurrent("test-client")
	b.Do("unsubscribing", browser.Click(`//button[.='Unsubscribe']`), browser.WaitVisible(`//p[.='Stopped.']`))
	expectPart(t, b, "audit", `//tr[contains(.,'Message.WatchMessages') and contains(.,'plant/#')]`) // the call has ended
}

// findMistypedTopic goes from the list of topics without a subscriber to a trace, as a user does who misses a message.
func findMistypedTopic(t *testing.T, b *browser.Browser, n *clustertest.Node, publish func(topic string)) {
	t.Helper()
	runAdminLine(t, n, "group add name=billing topic=jobs/#")
	expectPart(t, b, "topics?topic=jobs/invoice", `//p[.='The group billing collects these messages, but has no worker.']`)
	publish("Jobs/" + markup)
	expectPart(t, b, "unmatched", `//tr[td='1' and contains(.,'jobs/# of the group billing differs only in letter case')]`)
	expectTexts(t, b, "#unmatched tbody th", "Jobs/"+markup)
	b.PictureCurrent("unmatched")

	b.Open("trace-topic?topic=%2B/%23", "[data-stream] button:enabled")
	b.Do("tracing the topics", browser.Click("[data-stream] button"), browser.WaitVisible(`//tr[contains(.,'Starting trace')]`))
	publish("Jobs/" + markup)
	publish("jobs/invoice")
	b.Do("waiting for the messages", browser.WaitVisible(`//p[.='matched by nobody']`), browser.WaitVisible(`//p[contains(.,'(no worker)')]`))
	expectTexts(t, b, "#lines .topic b", "jobs/invoice", "Jobs/"+markup)
	expectTexts(t, b, "#lines .sender a, #lines .payload", markup, markup, markup, markup)
	b.PictureCurrent("trace-topic")
}

// manageSink adds, tests, changes and deletes a sink, whose secrets must reach the target and no page.
func manageSink(t *testing.T, b *browser.Browser, n *clustertest.Node) {
	t.Helper()
	const secret = "hunter2"
	posted := make(chan string, 10)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost {
			posted <- r.URL.RawQuery + " " + r.Header.Get("X-Key") + " " + string(body)
		}
	}))
	defer target.Close()
	expectNoSecret := func() {
		t.Helper()
		if page := browser.Value[string](b, `location.href + document.documentElement.outerHTML`); strings.Contains(page, secret) {
			t.Errorf("a page has the secret: %s", page)
		}
	}
	b.Open("sink?type=http", "#sink")
	b.Do("adding a sink with a mistake", browser.Type("[name=name]", markup), browser.Type("[name=topic]", "orders/#"),
		browser.Type("[name=url]", target.URL+"/in?token="+secret), browser.Type("[name=headers]", "X-Key: "+secret),
		browser.Type("[name=parallel]", "0"+browser.Enter), browser.WaitVisible("[name=parallel] + #refusal"))
	expectNoSecret()
	browser.Value[string](b, `document.querySelector('[name=parallel]').value = '2'`)
	b.Do("adding it", browser.Click(`//button[.='Add the sink']`), browser.WaitVisible("#test"),
		browser.Click(`//button[.='Test the sink']`), browser.WaitVisible("#tested"))
	expectTexts(t, b, "#tested .state", "passed", "passed")
	expectTexts(t, b, "h1", "Sink "+markup)
	expectNoSecret()
	b.PictureCurrent("sink")
	b.Do("changing it", browser.Type("[name=skip]", "orders/test"+browser.Enter), browser.WaitVisible(`//span[.='1 sink was changed.']`))
	runAdminLine(t, n, "pub topic=orders/1 message=pizza --qos=2")
	if got, want := <-posted, "token="+secret+" "+secret+" pizza"; got != want {
		t.Errorf("the target got %q, want %q", got, want)
	}
	page := "sink" + browser.Value[string](b, "location.search")
	b.Open("audit", "#entries")
	expectNoSecret()
	b.Open(page, "#sink")
	b.Do("deleting it", browser.Click(".actions > button"), browser.Click("[value=discard]"), browser.Click("dialog .danger"),
		browser.WaitVisible(`//span[contains(.,'1 sink was deleted')]`))
}
