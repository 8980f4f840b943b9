package trace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// sessions is a broker with one client.
type sessions struct {
	info   session.Info
	tracer session.Tracer
}

func (s *sessions) SetTracer(t session.Tracer) { s.tracer = t }

func (s *sessions) Get(id message.SessionID) (session.Info, bool) { return s.info, id == s.info.ID }

// show passes packets to whoever traces the client.
func (s *sessions) show(received bool, packets ...packet.Packet) {
	for _, p := range packets {
		s.tracer.OnPacket(session.TracedPacket{At: time.Now(), Connection: "c1", Received: received, Packet: p})
	}
}

// traced runs a trace in a bubble while fn makes the client busy, and returns
// its lines and its error.
func traced(t *testing.T, o Options, fn func(*Tracer, *sessions, context.CancelFunc)) (lines []string, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &sessions{info: session.Info{Info: queue.Info{ID: message.SessionID{ClientID: "c"}}, Connections: make([]session.Connection, 2)}}
		tr := New(s, new(tap.Tap))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() {
			done <- tr.Run(ctx, o, func(e Event) error {
				lines = append(lines, strings.TrimSpace(e.Text+" "+string(e.Payload)+strings.Join(e.Details, "; ")))
				return nil
			})
		}()
		synctest.Wait()
		fn(tr, s, cancel)
		err = <-done
		if s.tracer != nil {
			t.Error("the client is traced still")
		}
	})
	return lines, err
}

func TestPacketsInVerneMQsWords(t *testing.T) {
	will := &packet.Will{Topic: "w", QoS: 1, Retain: true, Payload: []byte("gone")}
	got, err := traced(t, Options{ID: message.SessionID{ClientID: "c"}, RateMax: 100, Payload: 5}, func(_ *Tracer, s *sessions, stop context.CancelFunc) {
		s.show(true,
			&packet.Connect{
				Version: packet.V5, ClientID: "c\x1b", Username: "ann", HasUsername: true, Password: []byte("hunter2"),
				HasPassword: true, KeepAlive: 60, ReceiveMaximum: 65535, RequestProblem: true, Will: will,
			},
			&packet.Connect{Version: 4, ClientID: "c", CleanStart: true},
			&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "a/#", QoS: 2}, {Filter: "b"}}},
			&packet.Unsubscribe{PacketID: 2, Filters: []string{"a/#"}},
			&packet.Publish{Topic: "t", QoS: 2, PacketID: 3, Dup: true, Payload: []byte("longer"), Properties: &message.Properties{
				ContentType: "text", ResponseTopic: "r", CorrelationData: []byte{1}, HasCorrelation: true, User: []message.UserProperty{{Name: "k", Value: "v"}},
			}},
			&packet.Pingreq{},
			&packet.Auth{Reason: 0x18, Method: "SCRAM", Data: []byte("hunter2")},
		)
		s.show(false,
			&packet.Connack{SessionPresent: true},
			&packet.Suback{PacketID: 1, Reasons: []packet.Reason{2, 0x87}},
			&packet.Unsuback{PacketID: 2, Reasons: []packet.Reason{0}},
			&packet.Unsuback{PacketID: 2},
			&packet.Ack{Kind: packet.TypePubrec, PacketID: 3, Reason: 0x97},
			&packet.Disconnect{Reason: 0x98},
		)
		s.tracer.OnConnectionEnded("c1", "session taken over")
		synctest.Wait()
		stop()
	})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	want := []string{
		`Starting trace for 2 existing sessions for client "c"`,
		`CONNECT(c: "c\x1b", v: 5, u: "ann", p: present, cs: 0, ka: 60) with will(q1, r1, "w") with payload: gone`,
		`CONNECT(c: "c", v: 4, u: undefined, p: undefined, cs: 1, ka: 0)`,
		`SUBSCRIBE(m1) with topics: q:2, t: "a/#"; q:0, t: "b"`,
		`UNSUBSCRIBE(m2) with topics: t: "a/#"`,
		`PUBLISH(d1, q2, r0, m3, "t") with payload: longep: content_type: "text"; p: response_topic: "r"; p: correlation_data: "\x01"; p: user_property: "k": "v"`,
		`PINGREQ()`,
		`AUTH(rc: 24, m: "SCRAM")`,
		`CONNACK(sp: 1, rc: 0)`,
		`SUBACK(m1, qt[2,135])`,
		`UNSUBACK(m2, rc[0])`,
		`UNSUBACK(m2)`,
		`PUBREC(m3, rc: 151)`,
		`DISCONNECT(rc: 152)`,
		`Trace session for c1 stopped: session taken over`,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// Every field of a packet is shown that is on the wire.
func TestFieldsOfPackets(t *testing.T) {
	user := []message.UserProperty{{Name: "k", Value: "v"}}
	for want, p := range map[string]packet.Packet{
		"session_expiry_interval: 0; receive_maximum: 5; maximum_packet_size: 6; topic_alias_maximum: 7; " +
			"request_response_information: 1; request_problem_information: 0; " +
			`authentication_method: "SCRAM"; user_property: "k": "v"; will will_delay_interval: 8; ` +
			`will message_expiry_interval: 9; will payload_format_indicator: 1`: &packet.Connect{
			Version: packet.V5, HasSessionExpiry: true, ReceiveMaximum: 5, MaximumPacketSize: 6, TopicAliasMaximum: 7, RequestResponse: true,
			AuthMethod: "SCRAM", HasAuthMethod: true, AuthData: []byte("hunter2"), User: user,
			Will: &packet.Will{Topic: "w", Delay: 8, Expiry: 9, HasExpiry: true, Properties: &message.Properties{HasFormat: true, PayloadFormat: 1}},
		},
		"session_expiry_interval: 1; receive_maximum: 2; maximum_qos: 1; retain_available: 0; maximum_packet_size: 3; " +
			`assigned_client_identifier: "a"; topic_alias_maximum: 4; ` +
			"wildcard_subscription_available: 0; subscription_identifiers_available: 0; shared_subscription_available: 0; server_keep_alive: 0; " +
			`response_information: "i"; server_reference: "r"; authentication_method: "m"; reason_string: "s"; user_property: "k": "v"`: &packet.Connack{
			SessionExpiry: 1, HasSessionExpiry: true, ReceiveMaximum: 2, MaximumQoS: 1, HasMaximumQoS: true,
			NoRetain: true, MaximumPacketSize: 3, AssignedClientID: "a", TopicAliasMaximum: 4,
			NoWildcard: true, NoSubscriptionID: true, NoShared: true, HasServerKeepAlive: true,
			ResponseInfo: "i", ServerReference: "r", AuthMethod: "m", ReasonString: "s", User: user,
		},
		"topic_alias: 1; message_expiry_interval: 0; subscription_identifier: 2; subscription_identifier: 3": &packet.Publish{
			TopicAlias: 1, HasExpiry: true, SubscriptionIDs: []uint32{2, 3},
		},
		`reason_string: "s"; user_property: "k": "v"`: &packet.Ack{
			Kind: packet.TypePuback, ReasonString: "s", User: user,
		},
		`q:1, t: "a", nl: 1, rap: 1, rh: 2; subscription_identifier: 9; user_property: "k": "v"`: &packet.Subscribe{
			Subscriptions: []message.Subscription{{Filter: "a", QoS: 1, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, Identifier: 9}}, User: user,
		},
		`session_expiry_interval: 5; server_reference: "r"; reason_string: "s"`: &packet.Disconnect{
			SessionExpiry: 5, HasSessionExpiry: true, ServerReference: "r", ReasonString: "s",
		},
	} {
		details := (&run{}).event(session.TracedPacket{Version: packet.V5, Packet: p}).Details
		got := strings.TrimSpace(strings.ReplaceAll(" "+strings.Join(details, "; "), " p: ", " "))
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: %s", p.Type(), d)
		}
	}
}

func TestEndsOfATrace(t *testing.T) {
	id := message.SessionID{ClientID: "nobody"}
	ping := func(s *sessions, n int) {
		for range n {
			s.show(true, &packet.Pingreq{})
		}
	}
	for name, tc := range map[string]struct {
		o     Options
		fn    func(*Tracer, *sessions, context.CancelFunc)
		last  string
		lines int
	}{
		"too many packets": {
			o: Options{ID: id, RateMax: 3, RateInterval: time.Second},
			fn: func(_ *Tracer, s *sessions, _ context.CancelFunc) {
				ping(s, 3)
				time.Sleep(time.Second) // another interval
				ping(s, 4)
			},
			last: "Trace rate limit triggered.", lines: 1 + 3 + 3 + 1,
		},
		"by an operator": {
			o: Options{ID: id},
			fn: func(tr *Tracer, _ *sessions, _ context.CancelFunc) {
				if err := tr.Run(context.Background(), Options{}, nil); !errors.Is(err, ErrRunning) {
					t.Errorf("a second trace: %v", err)
				}
				if n, again := tr.StopAll(), tr.StopAll(); n != 1 || again != 0 {
					t.Errorf("%d traces were ended, then %d", n, again)
				}
			},
			last: "Trace terminated by external action.", lines: 2,
		},
	} {
		got, _ := traced(t, tc.o, tc.fn)
		if got[0] != `No sessions found for client "nobody"` || !strings.HasSuffix(got[len(got)-1], tc.last) || len(got) != tc.lines {
			t.Errorf("%s: %d lines: %q", name, len(got), got)
		}
	}
}

// Packets that come faster than they are read are counted, and the client does
// not wait.
func TestPacketsThatAreNotShown(t *testing.T) {
	r := &run{events: make(chan Event, pending)}
	for range pending + 7 {
		r.put(Event{})
	}
	var last string
	err := r.farewell(errStopped, func(e Event) error { last += e.Text; return nil })
	if err != nil || last != "7 packets were omitted because the trace was read too slowly."+errStopped.Error() {
		t.Error(err, last)
	}
}

// A reader that is gone ends the trace, at its first line or later.
func TestAReaderThatIsGone(t *testing.T) {
	gone := errors.New("gone")
	for after := range 2 {
		s := &sessions{}
		var texts []string
		err := New(s, new(tap.Tap)).Run(t.Context(), Options{}, func(e Event) error {
			if texts = append(texts, e.Text); len(texts) > after {
				return gone
			}
			s.show(true, &packet.Pingreq{})
			return nil
		})
		if !errors.Is(err, gone) || s.tracer != nil || !slices.Contains(texts, []string{`No sessions found for client ""`, "PINGREQ()"}[after]) {
			t.Error(after, err, fmt.Sprintf("%q", texts))
		}
	}
}

// A client of MQTT 3 has a code of its own for a refusal.
func TestCodesAreThoseOnTheWire(t *testing.T) {
	for version, want := range map[byte]string{3: "5", 4: "5", 5: "135"} {
		got := (&run{}).event(session.TracedPacket{Version: version, Packet: &packet.Connack{Reason: packet.NotAuthorized}}).Text
		if want := "CONNACK(sp: 0, rc: " + want + ")"; got != want {
			t.Errorf("version %d: %s, want %s", version, got, want)
		}
	}
}
