package advice

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listClientRows() []row {
	shortQueues := map[string]string{"max_offline_messages": "20"}
	readQueue := func(waiting int) func(*site) {
		return func(s *site) {
			device := s.leaveSubscriber()
			s.publishReadings(0, waiting)
			a := s.find()
			a.do("raise max_offline_messages", func() { s.run("mqadmin set max_offline_messages=40 --persist") })
			a.do("Make the client read its messages", func() { s.expectReadings(device, 0, waiting) })
			s.leave(device)
			s.publishReadings(waiting, waiting+25) // more than the old limit
			s.expectReadings(device, 0, waiting+25)
		}
	}
	return []row{
		{kind: finding.QueueNearlyFull, settings: shortQueues, run: readQueue(17)},
		{kind: finding.QueueFull, settings: shortQueues, run: readQueue(20)},
		{kind: finding.MessagesDropped, nodes: 1, settings: shortQueues, run: func(s *site) {
			device := s.leaveSubscriber()
			s.publishReadings(0, 23)
			a := s.find()
			a.look("device")
			a.do("raise max_online_messages and max_offline_messages", func() { s.run("mqadmin set max_online_messages=100 max_offline_messages=100") })
			a.do("from their next connection", func() { s.expectReadings(device, 0, 20) })
			s.leave(device)
			s.publishReadings(23, 50)
			s.expectGone()
			s.expectReadings(device, 23, 50)
		}},
		{kind: finding.PublishersRefused, nodes: 1, settings: map[string]string{"max_offline_messages": "2", "queue_overflow": "refuse"}, run: func(s *site) {
			device := s.leaveSubscriber()
			s.publishReadings(0, 2)
			<-s.connect(s.newClient("hasty"), s.n1).Publish("readings", "refused", 1, false).Done()
			a := s.find()
			a.expectWords("hasty (publish_refused 1)")
			a.look("hasty")
			a.do("had no room", func() { s.expectReadings(device, 0, 2) })
			s.expectGoneWithin(12 * time.Minute)
		}},
		{kind: finding.ClientBlocks, nodes: 1, settings: map[string]string{"max_offline_messages": "2", "queue_overflow": "refuse"}, run: func(s *site) {
			s.leaveSubscriber()
			s.publishReadings(0, 2)
			waiting := s.connect(s.cluster.Client("meter", packet.V311, true), s.n1).Publish("readings", "waits", 1, false)
			a := s.find()
			a.expectWords("client device")
			a.runCommand()
			s.awaitAccepted(waiting)
			s.expectGoneWithin(2 * time.Minute)
		}},
		{kind: finding.ClientFellBehind, nodes: 1, run: func(s *site) {
			sensor, viewer := s.connect(s.newClient("sensor"), s.n1), s.cluster.Client("viewer", packet.V5, false)
			viewer.Window, viewer.Work = 1, time.Second
			sendBurst := func() {
				s.check(s.connect(viewer, s.n1).Subscribe("frames", 1))
				for i := range 80 {
					s.awaitAccepted(sensor.Publish("frames", fmt.Sprint(simulation.FramePrefix, i), 1, false))
					time.Sleep(max(time.Duration(i-70), 0) * 100 * time.Millisecond)
				}
			}
			sendBurst()
			a := s.find()
			a.expectWords("client viewer")
			a.look("too far behind")
			a.do("give it a durable session", func() { viewer.Durable = true })
			sendBurst()
			s.expectGoneWithin(16 * time.Minute)
		}},
		{kind: finding.ClientLoops, nodes: 1, settings: map[string]string{"delayed_publish": "off"}, run: func(s *site) {
			device := s.cluster.Client("device", packet.V311, true)
			refused := s.connect(device, s.n1).Publish("$delayed/1/readings", "late", 1, false)
			for range 3 {
				<-device.Gone()
				s.connect(device, s.n1)
			}
			a := s.find()
			a.expectWords("set delayed_publish = on")
			a.look("reserved for the broker")
			a.do("Allow what it sends", func() { s.run("mqadmin set delayed_publish=on") })
			s.connect(device, s.n1)
			s.awaitAccepted(refused)
			s.expectGoneWithin(4 * time.Minute)
		}},
		{kind: finding.ConnectionsRefused, nodes: 1, run: func(s *site) {
			s.run("mqadmin ban add client-id=device")
			device := s.newClient("device")
			for range 5 {
				if _, err := device.Connect(s.n1); err == nil {
					s.fail("the banned client has connected")
				}
				time.Sleep(2 * time.Minute)
			}
			a := s.find()
			a.look("banned")
			a.do("Correct the clients or their accounts", func() { s.run("mqadmin ban delete client-id=device") })
			s.connect(device, s.n1)
		}},
	}
}

// leaveSubscriber returns an offline client that has subscribed to the readings.
func (s *site) leaveSubscriber() *simulation.Client {
	device := s.connect(s.newClient("device"), s.n1)
	s.check(device.Subscribe("readings", 1))
	s.leave(device)
	return device
}

// leave disconnects a client, and gives its acknowledgements and its DISCONNECT time to arrive.
func (s *site) leave(cl *simulation.Client) {
	time.Sleep(time.Second)
	cl.Disconnect()
	time.Sleep(time.Second)
}

func (s *site) publishReadings(from, to int) {
	sensor := s.connect(s.newClient("sensor"), s.n1)
	defer sensor.Disconnect()
	for i := from; i < to; i++ {
		s.awaitAccepted(sensor.Publish("readings", fmt.Sprint(i), 1, false))
	}
}

func (s *site) expectReadings(device *simulation.Client, from, to int) {
	s.connect(device, s.n1)
	s.await("the device has its messages", func() error {
		for i, got := from, device.Done(); i < to; i++ {
			if !slices.Contains(got, fmt.Sprint(i)) {
				return fmt.Errorf("it has %q", got)
			}
		}
		return nil
	})
}
