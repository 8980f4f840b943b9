package query

import (
	"encoding/base64"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// group says where a field's value comes from.
type group byte

const (
	ofSession      group = 1 << iota // queue and connection
	ofConnection                     // empty in a row without a connection
	ofSubscription                   // one row per subscription
	ofMessage                        // one row per message
	ofRegistry                       // looked up for the session
	ofPayload                        // needs the payloads of the messages, too
)

// isDetail reports whether more has to be read than the session and its connections.
func (g group) isDetail() bool { return g&(ofSubscription|ofMessage|ofRegistry) != 0 }

// source is the origin of one row; nil parts leave their fields absent.
type source struct {
	node    string
	session *session.Info
	conn    *session.Connection
	isFirst bool // conn is the newest of the session
	sub     *message.Subscription
	msg     *msgstore.Stored
	missing []string
}

type fill func(r *pb.SessionRow, s *source)

type field struct {
	group group
	fill  fill
}

// sessionSchema describes the rows of session show.
var sessionSchema = &schema{
	ownsPayloads: true,
	noun:         "sessions",
	row:          (*pb.SessionRow)(nil).ProtoReflect().Type(),
	defaults:     []string{"client_id", "is_online", "mountpoint", "peer_host", "peer_port", "user"},
	keys:         []string{"mountpoint", "client_id", "node"},
	detail:       func(field string) bool { return rowFields[field].group.isDetail() },
}

// rowFields fills SessionRow by field name; a test proves it complete.
var rowFields = map[string]field{
	"node":              {ofSession, func(r *pb.SessionRow, s *source) { r.Node = &s.node }},
	"mountpoint":        {ofSession, func(r *pb.SessionRow, s *source) { r.Mountpoint = text(s.session.ID.Mountpoint) }},
	"client_id":         {ofSession, func(r *pb.SessionRow, s *source) { r.ClientId = text(s.session.ID.ClientID) }},
	"queue_pid":         {ofSession, func(r *pb.SessionRow, s *source) { r.QueuePid = new("queue " + s.session.ID.String()) }},
	"queue_size":        {ofSession, func(r *pb.SessionRow, s *source) { r.QueueSize = new(int64(s.session.Pending + s.session.Inflight)) }},
	"inflight_messages": {ofSession, func(r *pb.SessionRow, s *source) { r.InflightMessages = new(int64(s.session.Inflight)) }},
	"is_offline":        {ofSession, func(r *pb.SessionRow, s *source) { r.IsOffline = new(s.session.State == queue.Offline) }},
	"is_online":         {ofSession, func(r *pb.SessionRow, s *source) { r.IsOnline = new(s.session.State != queue.Offline) }},
	"statename":         {ofSession, func(r *pb.SessionRow, s *source) { r.Statename = new(string(s.session.State)) }},
	"deliver_mode":      {ofSession, func(r *pb.SessionRow, s *source) { r.DeliverMode = &s.session.DeliverMode }},
	"offline_messages":  {ofSession, fillOfflineMessages},
	"online_messages":   {ofSession, fillOnlineMessages},
	"num_sessions":      {ofSession, func(r *pb.SessionRow, s *source) { r.NumSessions = new(int64(len(connections(s.session)))) }},
	"clean_session":     {ofSession, func(r *pb.SessionRow, s *source) { r.CleanSession = new(!s.session.Durable) }},
	"is_plugin":         {ofSession, func(r *pb.SessionRow, _ *source) { r.IsPlugin = new(false) }}, // plugins have no sessions here, as they have in VerneMQ
	"queue_started_at":  {ofSession, func(r *pb.SessionRow, s *source) { r.QueueStartedAt = millis(s.session.StartedAt) }},
	"offline_since":     {ofSession, offlineField(func(r *pb.SessionRow, s *session.Info) { r.OfflineSince = millis(s.OfflineSince) })},
	"offline_reason":    {ofSession, offlineField(fillOfflineReason)},
	"dropped_messages":  {ofSession, func(r *pb.SessionRow, s *source) { r.DroppedMessages = new(int64(s.session.Dropped)) }},
	"session_expiry":    {ofSession, fillSessionExpiry},

	"session_pid":        {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.SessionPid = new("connection " + s.session.ID.String()) })},
	"user":               {ofSession, fillUser},
	"peer_host":          {ofConnection, connField(fillPeerHost)},
	"peer_port":          {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.PeerPort = new(uint32(s.conn.Peer.Port())) })},
	"protocol":           {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.Protocol = new(uint32(s.conn.Protocol)) })},
	"waiting_acks":       {ofConnection, connField(fillWaitingAcks)},
	"waiting_acks_bytes": {ofConnection, connField(fillWaitingAcksBytes)},
	"listener":           {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.Listener = &s.conn.Listener })},
	"keep_alive":         {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.KeepAlive = new(uint32(s.conn.KeepAlive / time.Second)) })},
	"handover_wait":      {ofConnection, connField(fillHandoverWait)},
	"handover_node":      {ofConnection, connField(fillHandoverNode)},
	"session_started_at": {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.SessionStartedAt = millis(s.conn.StartedAt) })},

	"messages_received": {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.MessagesReceived = new(int64(s.conn.Traffic.MessagesReceived)) })},
	"messages_sent":     {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.MessagesSent = new(int64(s.conn.Traffic.MessagesSent)) })},
	"bytes_received":    {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.BytesReceived = new(int64(s.conn.Traffic.BytesReceived)) })},
	"bytes_sent":        {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.BytesSent = new(int64(s.conn.Traffic.BytesSent)) })},
	"last_packet_at":    {ofConnection, connField(func(r *pb.SessionRow, s *source) { r.LastPacketAt = millis(s.conn.Traffic.LastPacket) })},

	"topic":    {ofSubscription, subField(func(r *pb.SessionRow, s *message.Subscription) { r.Topic = text(s.Filter) })},
	"qos":      {ofSubscription, subField(func(r *pb.SessionRow, s *message.Subscription) { r.Qos = new(uint32(s.QoS)) })},
	"rap":      {ofSubscription, subField(func(r *pb.SessionRow, s *message.Subscription) { r.Rap = &s.RetainAsPublished })},
	"no_local": {ofSubscription, subField(func(r *pb.SessionRow, s *message.Subscription) { r.NoLocal = &s.NoLocal })},

	"msg_ref":     {ofMessage, msgField(fillRef)},
	"msg_qos":     {ofMessage, msgField(func(r *pb.SessionRow, m *msgstore.Stored) { r.MsgQos = new(uint32(m.Entry.QoS)) })},
	"routing_key": {ofMessage, msgField(func(r *pb.SessionRow, m *msgstore.Stored) { r.RoutingKey = text(m.Message.Topic) })},
	"dup":         {ofMessage, msgField(func(r *pb.SessionRow, m *msgstore.Stored) { r.Dup = new(m.Entry.PacketID != 0) })},
	"payload":     {ofMessage | ofPayload, msgField(fillPayload)},

	"missing_nodes": {ofRegistry, fillMissing},
}

// isOfConnection reports whether a session has the field only while its client is connected.
func isOfConnection(field string) bool {
	return rowFields[field].group == ofConnection
}

// connections returns those of which rows are made: none of an offline session, and one
// without values while a new connection takes over.
func connections(i *session.Info) []session.Connection {
	switch {
	case i.State != queue.Online:
		return nil
	case len(i.Connections) == 0:
		return make([]session.Connection, 1)
	}
	return i.Connections
}

// fillOfflineMessages counts all messages of an offline session.
func fillOfflineMessages(r *pb.SessionRow, s *source) {
	if r.OfflineMessages = new(int64(0)); s.session.State != queue.Online {
		*r.OfflineMessages = int64(s.session.Pending + s.session.Inflight)
	}
}

// fillOnlineMessages counts the backlog of an online session.
func fillOnlineMessages(r *pb.SessionRow, s *source) {
	if r.OnlineMessages = new(int64(0)); s.session.State == queue.Online {
		*r.OnlineMessages = int64(s.session.Pending)
	}
}

// fillSessionExpiry reports MQTT's value for a session that never expires, although the broker stores two such values.
func fillSessionExpiry(r *pb.SessionRow, s *source) {
	if r.SessionExpiry = new(s.session.Expiry); s.session.Expiry >= message.MaxOwnExpiry {
		*r.SessionExpiry = message.NeverExpires
	}
}

func fillOfflineReason(r *pb.SessionRow, s *session.Info) {
	if s.OfflineReason != "" {
		r.OfflineReason = text(s.OfflineReason)
	}
}

// fillPeerHost leaves the address of a unix socket empty.
func fillPeerHost(r *pb.SessionRow, s *source) {
	if r.PeerHost = new(""); s.conn.Peer.IsValid() {
		*r.PeerHost = s.conn.Peer.Addr().String()
	}
}

// fillWaitingAcks counts those of the whole session for its newest connection.
func fillWaitingAcks(r *pb.SessionRow, s *source) {
	if r.WaitingAcks = new(int64(0)); s.isFirst {
		*r.WaitingAcks = int64(s.session.Inflight)
	}
}

func fillWaitingAcksBytes(r *pb.SessionRow, s *source) {
	if r.WaitingAcksBytes = new(int64(0)); s.isFirst {
		*r.WaitingAcksBytes = int64(s.session.InflightBytes)
	}
}

func fillHandoverWait(r *pb.SessionRow, s *source) {
	if w := s.conn.HandoverWait; w != nil {
		r.HandoverWait = new(w.Duration.Milliseconds())
	}
}

func fillHandoverNode(r *pb.SessionRow, s *source) {
	if w := s.conn.HandoverWait; w != nil {
		r.HandoverNode = &w.Node
	}
}

func fillMissing(r *pb.SessionRow, s *source) {
	if len(s.missing) > 0 {
		r.MissingNodes = new(strings.Join(s.missing, ","))
	}
}

func fillRef(r *pb.SessionRow, m *msgstore.Stored) {
	r.MsgRef = new(base64.StdEncoding.EncodeToString(m.Message.ID.AppendBinary(nil)))
}

func fillPayload(r *pb.SessionRow, m *msgstore.Stored) {
	r.Payload = m.Message.Payload
	if r.Payload == nil {
		r.Payload = []byte{} // present and empty
	}
}

func offlineField(f func(*pb.SessionRow, *session.Info)) fill {
	return func(r *pb.SessionRow, s *source) {
		if s.session.State != queue.Online {
			f(r, s.session)
		}
	}
}

func connField(f fill) fill {
	return func(r *pb.SessionRow, s *source) {
		if s.conn != nil {
			f(r, s)
		}
	}
}

func subField(f func(*pb.SessionRow, *message.Subscription)) fill {
	return func(r *pb.SessionRow, s *source) {
		if s.sub != nil {
			f(r, s.sub)
		}
	}
}

func msgField(f func(*pb.SessionRow, *msgstore.Stored)) fill {
	return func(r *pb.SessionRow, s *source) {
		if s.msg != nil {
			f(r, s.msg)
		}
	}
}

// text returns s as valid UTF-8, so that a name chosen by a client cannot break the encoding of a row.
func text(s string) *string { return new(valid(s)) }

func valid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func millis(t time.Time) *int64 {
	if t.IsZero() {
		return nil
	}
	return new(t.UnixMilli())
}

// fillUser shows the user of the connection or, for an offline session, the user who was last authorized for it.
func fillUser(r *pb.SessionRow, s *source) {
	switch {
	case s.session.ID.IsBridge(): // the user name of a bridge is only a placeholder
	case s.conn != nil:
		r.User = text(s.conn.User)
	case s.session.LastUser != "":
		r.User = text(s.session.LastUser)
	}
}
