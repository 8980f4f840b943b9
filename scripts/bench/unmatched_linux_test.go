package main

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

var (
	unmatchedThis  = flag.String("unmatched.this", "", "directory with the programs of this build")
	unmatchedOther = flag.String("unmatched.other", "", "directory with the programs of a build that does not count unmatched messages")
)

// Counting the messages of a million different topics without a subscriber may cost 15 % of their CPU time.
func TestCostOfUnmatchedTopics(t *testing.T) {
	if *unmatchedThis == "" || *unmatchedOther == "" {
		t.Skip("needs -unmatched.this and -unmatched.other, and an idle machine")
	}
	const topics, rounds = 1_000_000, 21
	var flood []byte
	for i := range topics {
		flood = packet.Append(flood, packet.V311, &packet.Publish{Topic: fmt.Sprintf("devices/%d/state", i), Payload: []byte("21.5")})
	}
	this, other := startFlooding(t, *unmatchedThis, flood), startFlooding(t, *unmatchedOther, flood)
	var ratios []float64
	for range rounds {
		ours, theirs := this(), other()
		t.Logf("%.0f ns per message, and %.0f ns in the other build", 1e9*ours/topics, 1e9*theirs/topics)
		ratios = append(ratios, ours/theirs)
	}
	slices.Sort(ratios)
	t.Logf("median ratio: %.3f", ratios[rounds/2])
	if ratios[rounds/2] > 1.15 {
		t.Error("that is more than 1.15")
	}
}

// startFlooding starts a broker. The result sends it the packets, and returns the CPU seconds that they take.
func startFlooding(t *testing.T, bin string, packets []byte) func() float64 {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n, err := clustertest.New(clustertest.Config{Bin: bin, Dir: t.TempDir(), Name: "n1@127.0.0.1"})
	check(err)
	t.Cleanup(n.Kill)
	check(n.Start(t.Context()))
	c, _, err := mqtttest.Join(t.Context(), n.MQTT, &packet.Connect{Version: packet.V311, ClientID: "flood", CleanStart: true})
	check(err)
	t.Cleanup(func() { c.Close() })
	c.Timeout = time.Minute
	check(c.Subscribe("other/#", 0)) // without any subscription, the router would not even search
	return func() float64 {
		before, err := cpuSeconds(n.PID())
		check(err)
		_, err = c.Write(packets)
		check(err)
		_, err = mqtttest.Ask[*packet.Ack](c, &packet.Publish{Topic: "end", QoS: 1, PacketID: 1})
		check(err)
		after, err := cpuSeconds(n.PID())
		check(err)
		return after - before
	}
}
