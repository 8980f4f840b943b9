package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const testFinishTimeout = 10 * time.Second

// plannedEnds are the ways in which the client "c" loses its connection as planned.
var plannedEnds = map[string]struct {
	end    func(*node)
	reason packet.Reason
}{
	"stop":     {func(n *node) { n.m.Finish(n.t.Context(), WholeNode, packet.ServerShuttingDown, "") }, packet.ServerShuttingDown},
	"leave":    {func(n *node) { n.m.Finish(n.t.Context(), AllConns, packet.UseAnotherServer, "") }, packet.UseAnotherServer},
	"listener": {func(n *node) { n.m.FinishListener(n.info.Listener) }, packet.AdministrativeAction},
	"drain":    {drainClient, packet.UseAnotherServer},
}

func drainClient(n *node) {
	id := message.SessionID{ClientID: "c"}
	f := n.m.BeginFinish(packet.UseAnotherServer, "")
	defer f.Wait()
	if !f.AddSession(id, *n.m.newestConn(id).epoch.Load()) {
		n.t.Error("the client was not found")
	}
}

// forEachPlannedEnd runs a test whose client has a clean session and has subscribed to "t". ended is closed when the call has returned.
func forEachPlannedEnd(t *testing.T, before func(*node, *client), after func(n *node, c *client, ended <-chan struct{})) {
	for name, tc := range plannedEnds {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(*Settings) {}, func(n *node) {
				c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
				c.subscribe("t", 2)
				before(n, c)
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					tc.end(n)
				}()
				time.Sleep(2 * finishPoll)
				after(n, c, ended)
				if d := expect[*packet.Disconnect](c); d.Reason != tc.reason {
					n.t.Errorf("the reason is %v, want %v", d.Reason, tc.reason)
				}
				<-ended
				if open := n.m.Connections(); open != 0 {
					n.t.Errorf("%d connections are open after the call", open)
				}
			})
		})
	}
}

func (n *node) publishToT() {
	n.m.Publish(&message.Message{Topic: "t", QoS: 2}, true, func(error) {})
}

func (c *client) expectSilence() {
	c.t.Helper()
	if got := c.settled(); len(got) > 0 {
		c.t.Fatalf("got %#v, want no packet", got[0])
	}
}

func TestPlannedEndWaitsForASlowSubscriberAndSendsNothingNew(t *testing.T) {
	var id uint16
	forEachPlannedEnd(t, func(n *node, c *client) {
		n.publishToT()
		id = expect[*packet.Publish](c).PacketID
	}, func(n *node, c *client, _ <-chan struct{}) {
		n.publishToT()
		time.Sleep(testFinishTimeout / 3)
		c.expectSilence()
		c.send(ackOf(packet.TypePubrec, id))
		expect[*packet.Ack](c)
		time.Sleep(testFinishTimeout / 3)
		c.expectSilence()
		c.send(ackOf(packet.TypePubcomp, id))
	})
}

func TestPlannedEndWaitsForAPublisherAndIgnoresItsNextMessage(t *testing.T) {
	forEachPlannedEnd(t, func(_ *node, c *client) {
		c.send(&packet.Publish{Topic: "other", QoS: 2, PacketID: 1})
		expect[*packet.Ack](c)
	}, func(_ *node, c *client, _ <-chan struct{}) {
		c.send(&packet.Publish{Topic: "other", QoS: 2, PacketID: 2})
		time.Sleep(testFinishTimeout / 2)
		c.expectSilence()
		c.send(ackOf(packet.TypePubrel, 1))
		if a := expect[*packet.Ack](c); a.Kind != packet.TypePubcomp || a.PacketID != 1 {
			c.t.Errorf("got %+v, want the PUBCOMP of the first message", a)
		}
	})
}

func TestPlannedEndGivesUpOnAClientThatNeverAnswers(t *testing.T) {
	forEachPlannedEnd(t, func(n *node, c *client) {
		n.publishToT()
		expect[*packet.Publish](c)
	}, func(n *node, _ *client, ended <-chan struct{}) {
		start := time.Now()
		<-ended
		if took := time.Since(start); took < testFinishTimeout-time.Second || took > testFinishTimeout+2*closeTimeout {
			n.t.Errorf("the call took %v, want about %v", took, testFinishTimeout)
		}
	})
}

func TestPlannedEndOfOneClientSparesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		defer n.stop()
		spared := n.join(packet.V5, &packet.Connect{ClientID: "spared"})
		spared.subscribe("t", 2)
		c := n.join(packet.V5, &packet.Connect{ClientID: "c"})
		n.m.FinishListener(&Listener{Name: "another"})
		c.expectSilence()
		drainClient(n)
		expect[*packet.Disconnect](c)
		n.publishToT()
		expect[*packet.Publish](spared)
	})
}
