// Package vernemqtest stands for a running VerneMQ in tests: an MQTT listener and an HTTP
// API that answer as VerneMQ does, as far as a migration asks them.
package vernemqtest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// MaxOnline is max_online_messages: of the retained messages that a SUBSCRIBE brings, more
// are dropped.
const MaxOnline = 1000

// Session is a session of VerneMQ.
type Session struct {
	ClientID, Mountpoint  string
	Clean, Plugin, Online bool
	Waiting               int
	Subscriptions         []message.Subscription
	// Node is 0 or 1. A connection on the other node discards the queue.
	Node int
	// Messages and Pubrels are the entries of Waiting that a connection gets. Expired are those that it deletes.
	Messages, Pubrels, Expired int
}

// VerneMQ is the stand-in. What it has may be changed while it runs, with Lock.
type VerneMQ struct {
	sync.Mutex
	Retained map[string]string // payload by topic
	Sessions []Session
	// Username and Password are those of its only user; empty lets everybody in.
	Username, Password string
	// APIKey opens the HTTP API; empty lets everybody in.
	APIKey string
	// Old is a version without MQTT 5, and without rap and no_local of subscriptions.
	Old bool
	// Is13 has no list of retained messages, and discards a queue at the PUBCOMP for one of its Pubrels.
	Is13 bool
	// RetryInterval is retry_interval.
	RetryInterval int
	// Unlimited is max_online_messages = -1, with which VerneMQ 2.1 sends no retained message.
	Unlimited bool
	// ClientID is the only one that may connect; empty allows all.
	ClientID string
	// MaxPacket is max_message_size: a larger packet ends the connection. 0 is no limit.
	MaxPacket int
	// AnnouncesMaxPacket puts MaxPacket into CONNACK, and fails the test if the client exceeds it.
	AnnouncesMaxPacket bool
	// MaxSubscriptions is max_subscriptions_per_client; 0 is no limit.
	MaxSubscriptions int
	// MaxRows is the longest list that the HTTP API builds before its idle timeout closes the
	// connection; 0 is no limit.
	MaxRows int
	// Withhold is asked before a retained message is sent, and drops it if it returns true. The caller
	// has locked the mutex. It may be nil.
	Withhold func(topic string) bool

	// Address is that of the MQTT listener, API the URL of the other one.
	Address, API string
	// SecondAddress is the MQTT listener of node 1.
	SecondAddress string

	probes map[string]int // the node of each clean session
}

// Start lets v listen on free ports of this host until the test ends.
func (v *VerneMQ) Start(t testing.TB) *VerneMQ {
	t.Helper()
	v.probes = map[string]int{}
	api := httptest.NewServer(http.HandlerFunc(v.answer))
	t.Cleanup(api.Close)
	v.API = api.URL
	v.Address, v.SecondAddress = v.startListener(t, 0), v.startListener(t, 1)
	return v
}

func (v *VerneMQ) startListener(t testing.TB, node int) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	clients.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			clients.Go(func() { v.serve(t, nc, node) })
		}
	})
	t.Cleanup(func() { l.Close(); clients.Wait() })
	return l.Addr().String()
}

// serve answers one MQTT client until it goes.
func (v *VerneMQ) serve(t testing.TB, nc net.Conn, node int) {
	defer nc.Close()
	w := bufio.NewWriter(nc)
	var dec packet.Decoder
	var b []byte
	var session *Session
	chunk := make([]byte, 16<<10)
	for pid := uint16(0); ; {
		p, n, err := dec.Decode(b)
		if err != nil {
			return
		}
		if p == nil {
			if w.Flush() != nil {
				return
			}
			n, err := nc.Read(chunk)
			if err != nil {
				return
			}
			b = append(b, chunk[:n]...)
			continue
		}
		if b = b[n:]; v.MaxPacket > 0 && n > v.MaxPacket {
			if v.AnnouncesMaxPacket {
				t.Errorf("a packet of %d bytes exceeds the announced limit", n)
			}
			return
		}
		send := func(p packet.Packet) { _, _ = w.Write(packet.Append(nil, dec.Version, p)) } // Flush tells
		switch p := p.(type) {
		case *packet.Connect:
			ack := &packet.Connack{Reason: v.login(p)}
			if v.AnnouncesMaxPacket {
				ack.MaximumPacketSize = uint32(v.MaxPacket)
			}
			if send(ack); ack.Reason != packet.Success {
				_ = w.Flush() // it is refused anyway
				return
			}
			session = v.resumeSession(p, node, send)
		case *packet.Ack:
			v.handleAck(session, p)
		case *packet.Subscribe:
			ack := &packet.Suback{PacketID: p.PacketID}
			var granted []message.Subscription
			for _, s := range p.Subscriptions {
				if v.MaxSubscriptions > 0 && len(granted) == v.MaxSubscriptions {
					ack.Reasons = append(ack.Reasons, packet.UnspecifiedError)
					continue
				}
				ack.Reasons, granted = append(ack.Reasons, packet.Reason(s.QoS)), append(granted, s)
			}
			send(ack)
			for _, m := range v.matching(granted) {
				pid = pid%60000 + 1
				m.PacketID = pid
				send(m)
			}
		case *packet.Unsubscribe:
			send(&packet.Unsuback{PacketID: p.PacketID, Reasons: make([]packet.Reason, len(p.Filters))})
		case *packet.Pingreq:
			send(&packet.Pingresp{})
		case *packet.Disconnect:
			return
		default:
		}
	}
}

func (v *VerneMQ) login(p *packet.Connect) packet.Reason {
	v.Lock()
	defer v.Unlock()
	switch {
	case v.Old && p.Version == packet.V5:
		return packet.UnsupportedProtocolVersion
	case v.Username != "" && (p.Username != v.Username || string(p.Password) != v.Password), v.ClientID != "" && p.ClientID != v.ClientID:
		return packet.NotAuthorized
	}
	return packet.Success
}

// matching are the retained messages that a SUBSCRIBE brings, those that exceed the queue
// left out.
func (v *VerneMQ) matching(subs []message.Subscription) (list []*packet.Publish) {
	v.Lock()
	defer v.Unlock()
	add := func(name string, s message.Subscription) {
		if payload, ok := v.Retained[name]; ok && len(list) < v.maxOnline() && (v.Withhold == nil || !v.Withhold(name)) {
			list = append(list, &packet.Publish{Topic: name, Payload: []byte(payload), QoS: s.QoS, Retain: true})
		}
	}
	for _, s := range subs {
		if !topic.HasWildcard(s.Filter) {
			add(s.Filter, s)
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(v.Retained)) {
			if topic.Match(s.Filter, name) {
				add(name, s)
			}
		}
	}
	return list
}

func (v *VerneMQ) maxOnline() int {
	if v.Unlimited {
		return -1
	}
	return MaxOnline
}

// answer is the HTTP API: the commands show, session show and retain show.
func (v *VerneMQ) answer(w http.ResponseWriter, r *http.Request) {
	v.Lock()
	defer v.Unlock()
	if key, _, _ := r.BasicAuth(); v.APIKey != "" && key != v.APIKey {
		w.Header().Set("WWW-Authenticate", `Authorization realm="VerneMQ"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	var rows []map[string]any
	switch r.URL.Path {
	case "/api/v1/session/show":
		rows = v.sessionRows()
		if probe := v.findProbe(r.URL.Query()); probe != nil {
			rows = probe
		}
	case "/api/v1/show/coordinate_registrations", "/api/v1/show/retry_interval/max_inflight_messages":
		fmt.Fprintf(w, `{"table":[{"retry_interval":%d,"max_inflight_messages":1000}]}`, v.RetryInterval)
		return
	case "/api/v1/metrics/show":
		fmt.Fprintf(w, `[{"text":"gauge.retain_messages = %d","type":"text"}]`, len(v.Retained))
		return
	case "/api/v1/show/max_online_messages":
		_ = json.NewEncoder(w).Encode(map[string]any{"table": []any{map[string]int{"max_online_messages": v.maxOnline()}}}) // the client has gone
		return
	case "/api/v1/retain/show":
		for _, name := range slices.Sorted(maps.Keys(v.Retained)) {
			rows = append(rows, map[string]any{"topic": name, "payload": v.Retained[name]})
		}
	default:
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	columns, limit, ok := v.columns(r.URL.RawQuery)
	if !ok || v.Is13 && (r.URL.Path == "/api/v1/retain/show" || slices.Contains(columns, "queue_started_at")) {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	rows = selectRows(rows, r.URL.Query())
	rows = rows[:min(len(rows), limit)]
	if v.MaxRows > 0 && len(rows) > v.MaxRows {
		panic(http.ErrAbortHandler)
	}
	for _, row := range rows {
		maps.DeleteFunc(row, func(name string, _ any) bool { return !slices.Contains(columns, name) })
	}
	if rows == nil {
		_, _ = io.WriteString(w, `{"type":"table","table":[]}`)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"type": "table", "table": rows}) // the client has gone
}

// selectRows applies the flags of the form --column=~expression.
func selectRows(rows []map[string]any, flags url.Values) []map[string]any {
	for flag, values := range flags {
		for _, value := range values {
			if expression, ok := strings.CutPrefix(value, "~"); ok {
				re := regexp.MustCompile(expression)
				rows = slices.DeleteFunc(rows, func(row map[string]any) bool { return !re.MatchString(row[flag[2:]].(string)) })
			}
		}
	}
	return rows
}

// columns reads the flags, among which there must be none that VerneMQ does not know.
func (v *VerneMQ) columns(query string) (columns []string, limit int, ok bool) {
	limit = 100
	for flag := range strings.SplitSeq(query, "&") {
		name, value, has := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		value, err := url.QueryUnescape(value)
		switch {
		case err != nil, v.Old && (name == "rap" || name == "no_local"):
			return nil, 0, false
		case name == "limit":
			if json.Unmarshal([]byte(value), &limit) != nil {
				return nil, 0, false
			}
		case !has:
			columns = append(columns, name)
		}
	}
	return columns, limit, true
}

func (v *VerneMQ) sessionRows() (rows []map[string]any) {
	for _, s := range v.Sessions {
		for _, sub := range s.Subscriptions {
			rows = append(rows, map[string]any{
				"client_id": s.ClientID, "mountpoint": s.Mountpoint, "clean_session": s.Clean, "is_plugin": s.Plugin, "offline_messages": s.Waiting,
				"node": fmt.Sprint("node", s.Node), "is_online": s.Online, "topic": sub.Filter, "qos": sub.QoS, "rap": sub.RetainAsPublished, "no_local": sub.NoLocal,
			})
		}
	}
	return rows
}
