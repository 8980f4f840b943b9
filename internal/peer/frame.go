package peer

import (
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// FrameKind selects the treatment of a frame by the receiver.
type FrameKind byte

// The kinds of frame. Numbers are on the wire.
const (
	// FramePublish is a message that the receiver matches against its own sessions.
	FramePublish FrameKind = 1
	// FrameDirect is a message for one session, which the sender chose from a shared group.
	FrameDirect FrameKind = 2
)

// Frame is one message from one node to another.
type Frame struct {
	Kind FrameKind
	// Applied is the metadata index at which the sender matched the message.
	Applied uint64
	Message *message.Message
	// Repeated reports that the publisher has sent the message again and that its node has no
	// record of the sessions that have received it. For FrameDirect, the owner of the session has
	// to check whether the session has received it.
	Repeated bool
	// Owned: when Send has returned, nothing but the link refers to Message, so its memory can be used again
	// after the member has acknowledged it. It is not transferred.
	Owned bool

	// Only for FrameDirect.

	Session message.SessionID
	// QoS is the QoS granted to the member of the group.
	QoS byte
	// Group and Filter name the shared subscription, so that the receiver can choose another
	// member if the session has left the group.
	Group, Filter   string
	SubscriptionIDs []uint32
	// RefuseIfOffline requests CodeOffline instead of queueing while the client is offline. If the link
	// is down, Send fails with ErrLinkDown.
	RefuseIfOffline bool
	// Clean reports that the session ends with its connection. Such frames are never spooled.
	Clean bool
	// Spooled is set by the link on a frame from the spool. Its sender was already told
	// CodeAccepted, so a refusal reaches nobody, and the receiver has to store the message.
	Spooled bool

	// Round is the round of the goroutine that sends or receives several frames in a row; nil for
	// a single frame. It is not transferred and only valid until Send or Receive returns.
	Round *netio.Round
}

// Reply receives the answer to one frame.
type Reply interface {
	// Answer is called exactly once, without locks held, and must not block. r is the round of the
	// calling goroutine, nil without one.
	Answer(code Code, err error, r *netio.Round)
}

// FailedReply is a Reply whose Fail is called instead of Answer for a message that was not sent.
type FailedReply interface {
	Reply
	Fail(m *message.Message, err error)
}

type replyFunc func(Code, error)

func (fn replyFunc) Answer(code Code, err error, _ *netio.Round) {
	if fn != nil {
		fn(code, err)
	}
}

// Mark returns a frame that tells the receiver how far the stream of this node has come: all
// frames behind it were matched at index or later. It is encoded as a PUBLISH of QoS 1 without a
// topic, which no client can send, so that it keeps its position in the stream and in the spool.
func Mark(index uint64) Frame {
	return Frame{Kind: FramePublish, Applied: index, Message: &message.Message{QoS: 1}}
}

// IsMark reports whether Mark made the frame.
func (f *Frame) IsMark() bool { return f.isSystem() && f.Message.QoS == 1 }

// Notes returns a frame with data from one router to another. It has no topic and QoS 0, so it is
// never spooled.
func Notes(b []byte) Frame {
	return Frame{Kind: FramePublish, Message: &message.Message{Payload: b}}
}

// IsNotes reports whether Notes made the frame.
func (f *Frame) IsNotes() bool { return f.isSystem() && f.Message.QoS == 0 }

func (f *Frame) isSystem() bool { return f.Kind == FramePublish && f.Message.Topic == "" }

// Code is the receiver's answer to one frame.
type Code byte

// The answers. Numbers are on the wire.
const (
	// CodeAccepted: the receiver has the message, for durable sessions on disk.
	CodeAccepted Code = 0
	// CodeOffline: the client of the session is offline, and the frame was RefuseIfOffline.
	CodeOffline Code = 1
	// CodeNoSession: the receiver does not own the session.
	CodeNoSession Code = 2
	// CodeFull: the session's queue is full.
	CodeFull Code = 3
	// CodeError: the receiver could not store the message.
	CodeError Code = 4
)

var codeNames = [...]string{CodeAccepted: "accepted", CodeOffline: "offline", CodeNoSession: "no session", CodeFull: "full", CodeError: "error"}

// String returns the code's name for logs.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return "unknown"
}

// Receiver receives the frames of other nodes. Implemented by the router.
type Receiver interface {
	// Receive is called in the order of the sender, from one goroutine per sender. It may block,
	// which pauses reading from that sender. done must be called once, unless the process is about
	// to end; it may be called later, in any order and from any goroutine, and does not block. The
	// port drops repeated frames by their sequence while this process lives; after a restart, the
	// store of the destination has to recognise repeated messages of QoS ≥ 1 by their ids.
	Receive(from Identity, f Frame, done func(Code))
}

// Spooled is one frame in a Spool.
type Spooled struct {
	Seq   uint64
	Frame []byte
}

// Spool stores the frames for an unreachable node on disk, in the order of their sequences. Frames
// and sequences survive a restart of this node.
type Spool interface {
	// Append adds a frame and keeps the slice. It does not block. done is called exactly once,
	// possibly before Append returns, when the frame is durable or has failed. Sequences grow from
	// call to call.
	Append(peer message.NodeID, seq uint64, frame []byte, done func(error))
	// Read returns up to limit durable frames with sequences ≥ from, in order; none at the end.
	Read(peer message.NodeID, from uint64, limit int) ([]Spooled, error)
	// Truncate deletes the frames with sequences ≤ upTo. It may do so later: after a crash the
	// receiver drops frames that are sent again.
	Truncate(peer message.NodeID, upTo uint64) error
	// Replace stores another frame under the sequence of an existing one. done is called once,
	// when Read returns the new frame.
	Replace(peer message.NodeID, seq uint64, frame []byte, done func(error))
}
