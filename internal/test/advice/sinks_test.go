package advice

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/cli"
)

func listSinkRows() []row {
	return []row{
		{kind: finding.GroupFailing, runReal: func(h *host) {
			h.startBrokenWorker()
			a := h.find()
			a.expectWords("exit status 3")
			a.do("Repair the worker's program", func() { h.writeFile("job.sh", "exit 0") })
			h.run("mqadmin group wait name=orders --empty")
		}},
		{kind: finding.GroupSinkUnavailable, way: "repair", runReal: func(h *host) {
			_, repair := h.addBrokenSink()
			a := h.find()
			a.expectWords("EOF")
			a.look("EOF")
			a.do("Repair the target", repair)
			h.run("mqadmin group wait name=orders --empty")
		}},
		{kind: finding.GroupSinkUnavailable, way: "correct", runReal: func(h *host) {
			address, _ := h.addBrokenSink()
			h.find().do("mqadmin sink set name=orders", func() { h.run("mqadmin sink set name=orders url=" + address + "/right") })
			h.run("mqadmin group wait name=orders --empty")
		}},
		{kind: finding.GroupSinkUnordered, way: "order", runReal: func(h *host) {
			h.addSlowSink("policy=prefer_local")
			h.find().runCommand()
		}},
		{kind: finding.GroupSinkUnordered, way: "no order", runReal: func(h *host) {
			h.addSlowSink("policy=prefer_local")
			h.find().do("the policy random", func() { h.run("mqadmin sink set name=orders policy=random") })
		}},
		{kind: finding.GroupSinkSlow, runReal: func(h *host) {
			speedUp := h.addSlowSink("timeout=4s")
			h.run("mqadmin sink pause name=orders")
			for range 100 {
				h.run("mqadmin pub topic=orders message=job --qos 2")
			}
			h.run("mqadmin sink resume name=orders")
			a := h.find()
			a.expectWords("the line or the target is slow")
			a.do("a faster line", speedUp)
			h.run("mqadmin group wait name=orders --empty")
		}},
	}
}

// addSlowSink adds a sink whose web service takes a second for each message until speedUp is called.
func (h *host) addSlowSink(setting string) (speedUp func()) {
	isFast := make(chan struct{})
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case <-isFast:
		case <-time.After(time.Second):
		}
	}))
	h.t.Cleanup(service.Close)
	h.run("mqadmin sink add name=orders topic=orders type=http url=" + service.URL + " " + setting)
	return func() { close(isFast) }
}

// addBrokenSink adds a sink with one job. Until repair is called, its web service hangs up unless the path is /right.
func (h *host) addBrokenSink() (address string, repair func()) {
	var isRepaired atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if !isRepaired.Load() && r.URL.Path != "/right" {
			panic(http.ErrAbortHandler)
		}
	}))
	h.t.Cleanup(service.Close)
	h.run("mqadmin sink add name=orders topic=orders type=http url=" + service.URL)
	h.run("mqadmin pub topic=orders message=job --qos 2")
	return service.URL, func() { isRepaired.Store(true) }
}

// startBrokenWorker gives ten jobs to "group work", whose script job.sh fails.
func (h *host) startBrokenWorker() {
	if _, err := exec.LookPath("sh"); err != nil {
		h.t.Skip("the worker needs sh")
	}
	h.writeFile("job.sh", "exit 3")
	h.run("mqadmin group add name=orders topic=orders")
	for range 10 {
		h.run("mqadmin pub topic=orders message=job --qos 2")
	}
	var working sync.WaitGroup
	working.Go(func() {
		words := []string{"mqadmin", "--socket", h.socket, "group", "work", "orders", "--", "sh", filepath.Join(h.dir, "job.sh")}
		cli.Run(h.t.Context(), words, cli.System{Out: io.Discard, Err: io.Discard, Getenv: func(string) string { return "" }})
	})
	h.t.Cleanup(working.Wait)
}
