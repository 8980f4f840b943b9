package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var takePicture = flag.Bool("picture", false, "take the README's picture, which needs five minutes")

// TestSystemPictureOfWorkQueue shows the console of two nodes, whose workers have caught up after a burst of QoS 2 jobs.
func TestSystemPictureOfWorkQueue(t *testing.T) {
	if !*takePicture {
		t.Skip("needs -picture; make pictures passes it")
	}
	const (
		workers  = 4
		workTime = 40 * time.Millisecond
		loadTime = 280 * time.Second // nearly fills the shortest range of the charts
		page     = "group?name=billing&topic=jobs/%23"
	)
	nodes := startCluster(t, 2, "listener.http.default.http_modules = [console]", "shared_subscription_policy = random")
	b := browser.Start(t, "http://"+nodes[0].HTTP+"/console/")
	b.Open("groups", "#key")
	b.Do("logging in", browser.Type("#key", createKey(t, nodes[0])+browser.Enter), browser.WaitVisible("#groups"))
	runAdminLine(t, nodes[0], "group add name=billing topic=jobs/# retry-delay=1s")
	for i := range workers {
		worker := connectPaho(t, nodes[i%2], fmt.Sprint("worker-", i+1))
		if err := wait3(t.Context(), worker.Subscribe("$share/billing/jobs/#", 2, func(mqtt.Client, mqtt.Message) { time.Sleep(workTime) })); err != nil {
			t.Fatal(err)
		}
	}

	load, stop := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop()
	for i, n := range nodes {
		producer := connectPaho(t, n, fmt.Sprint("producer-", i+1))
		producers.Go(func() { produceWithBurst(load, producer) })
	}
	cadence.Pause(load, loadTime)

	expectPart(t, b, page, `not(//*[@class='problem warn']) and count(//*[@id='members']//tbody/tr) = 4`)
	b.WriteFigure("work-queue", page, "#members")
}

func connectPaho(t *testing.T, n *clustertest.Node, id string) mqtt.Client {
	t.Helper()
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + n.MQTT).SetClientID(id).SetCleanSession(false))
	if err := wait3(t.Context(), c.Connect()); err != nil {
		t.Fatalf("connecting %s: %v", id, err)
	}
	t.Cleanup(func() { c.Disconnect(0) })
	return c
}

// produceWithBurst publishes 25 jobs a second, and three times as many around the end of the second minute.
func produceWithBurst(ctx context.Context, producer mqtt.Client) {
	start := time.Now()
	for next := start; ctx.Err() == nil; cadence.Pause(ctx, time.Until(next)) {
		producer.Publish("jobs/invoice", 2, false, "invoice")
		fromPeak := (next.Sub(start).Seconds() - 110) / 30
		rate := 25 * (1 + 2*math.Exp(-fromPeak*fromPeak))
		next = next.Add(time.Duration(float64(time.Second) / rate))
	}
}
