package simulation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The node of a publisher crashes. The other node delivers its job from the second copy, and publishes its will.
func TestOriginPropertiesSurviveAFailover(t *testing.T) {
	t.Parallel()
	withWidePair(t, func(c *simulation.Cluster) {
		runLines(c.Nodes[0], c, "set origin_properties=jobs/# --all", "group add name=g topic=jobs/#")
		oven := c.Client("oven", 4, false)
		oven.User, oven.Will = "eve", &packet.Will{Topic: "jobs/gone", Payload: []byte("will"), QoS: 2}
		if _, err := oven.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		published := time.Now().Truncate(time.Millisecond)
		if !kept(oven, oven.Publish("jobs/bake", "job", 2, false)) {
			c.T.Fatal("the job was not accepted")
		}
		time.Sleep(time.Minute)
		crashed := time.Now().Truncate(time.Millisecond)
		c.Nodes[1].Kill()
		time.Sleep(time.Minute)
		worker := connectAsUser(c, "worker", "eve", c.Nodes[0])
		subscribe(c, worker, "$share/g/jobs/#", 2)
		time.Sleep(time.Minute)

		if got := payloads(worker); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"job", "will"}) {
			c.T.Fatalf("the worker got %q", got)
		}
		for _, m := range worker.Got() {
			got := map[string]string{}
			for _, u := range m.Properties.User {
				got[u.Name] = u.Value
			}
			from := map[string]time.Time{"job": published, "will": crashed}[m.Payload]
			at, _ := time.Parse(time.RFC3339, got[message.OriginTime])
			if got[message.OriginClientID] != "oven" || got[message.OriginUsername] != "eve" || at.Before(from) || at.Sub(from) >= time.Minute {
				c.T.Errorf("the %s of %v has %v", m.Payload, from, got)
			}
		}
	})
}
