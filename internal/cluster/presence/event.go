package presence

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A revision orders the events of one connection. The node with the connection knows best, so its connect comes first
// and its disconnect last. Other nodes use the time in Unix milliseconds, which lies between the two.
const (
	firstRevision = 0
	lastRevision  = 1<<48 - 1
)

// maxLevel is the length of the longest topic level. It leaves room for the rest of the topic.
const maxLevel = 32000

// event is the payload of a message. It has the fields of emqttd 2 and of EMQX 5. They disagree on ts and protocol, which
// follow emqttd, because EMQX has the same facts in other fields.
type event struct {
	mountpoint string

	ClientID       string  `json:"clientid"`
	Username       *string `json:"username"`
	Node           string  `json:"node"`
	Order          string  `json:"order"`
	Seconds        int64   `json:"ts"`
	ConnectedAt    int64   `json:"connected_at"`
	DisconnectedAt int64   `json:"disconnected_at,omitempty"`
	Reason         string  `json:"reason,omitempty"`

	// Only the node with the connection knows the remaining fields.
	IPAddress string `json:"ipaddress,omitempty"`
	SockPort  int    `json:"sockport,omitempty"`
	Protocol  byte   `json:"protocol,omitempty"`
	ProtoName string `json:"proto_name,omitempty"`
	ProtoVer  byte   `json:"proto_ver,omitempty"`
	*login
}

// login has the fields that only a connect has.
type login struct {
	Connack        int    `json:"connack"`
	CleanSess      bool   `json:"clean_sess"`
	CleanStart     bool   `json:"clean_start"`
	KeepAlive      int    `json:"keepalive"`
	ExpiryInterval uint32 `json:"expiry_interval"`
}

// newEvent returns an event about the registration with the given stamp. Order is text of a fixed width, because many
// JSON parsers round large numbers.
func newEvent(id message.SessionID, node string, stamp state.Stamp, revision int64) *event {
	return &event{
		mountpoint: id.Mountpoint, ClientID: id.ClientID, Node: node, Seconds: time.Now().Unix(),
		Order: fmt.Sprintf("%016x-%016x-%012x", stamp.Time, uint64(stamp.Node), revision),
	}
}

func (a *Announcer) describeConnection(p session.Presence, revision int64) *event {
	c := p.Client
	e := newEvent(c.ID, a.cfg.Name, state.Stamp{Time: p.Stamp, Node: a.cfg.Self}, revision)
	e.ConnectedAt = p.ConnectedAt.UnixMilli()
	e.Protocol = c.Version
	e.ProtoVer = c.Version
	e.ProtoName = "MQTT"
	if c.Version == packet.V31 {
		e.ProtoName = "MQIsdp"
	}
	if c.HasUsername {
		e.Username = &c.Username
	}
	if peer := c.Connection.Peer; peer.IsValid() {
		e.IPAddress = peer.Addr().Unmap().String()
	}
	if local, ok := p.Local.(*net.TCPAddr); ok {
		e.SockPort = local.Port
	}
	return e
}

func (a *Announcer) describeSession(s *state.Session, revision int64, reason string) *event {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := newEvent(s.ID, a.names[s.Owner], s.Stamp, revision)
	e.ConnectedAt, e.Reason = a.cfg.Clock.MillisToWall(s.ConnectedAt), reason
	if user := s.Login(); user != nil && user.Named {
		e.Username = &user.Name
	}
	return e
}

func (e *event) buildMessage() *message.Message {
	kind := "connected"
	if e.DisconnectedAt != 0 {
		kind = "disconnected"
	}
	payload, _ := json.Marshal(e) // strings and integers cannot fail
	return &message.Message{
		Mountpoint: e.mountpoint, Payload: payload, QoS: 1,
		Topic: "$SYS/brokers/" + escapeLevel(e.Node) + "/clients/" + escapeLevel(e.ClientID) + "/" + kind,
	}
}

// escapeLevel turns a name into one topic level that no other name has.
func escapeLevel(name string) string {
	level := make([]byte, 0, len(name))
	for _, b := range []byte(name) {
		if strings.IndexByte("/+#%", b) >= 0 {
			level = fmt.Appendf(level, "%%%02X", b)
		} else {
			level = append(level, b)
		}
	}
	if len(level) > maxLevel {
		return fmt.Sprintf("%%sha256-%x", sha256.Sum256([]byte(name)))
	}
	return string(level)
}
