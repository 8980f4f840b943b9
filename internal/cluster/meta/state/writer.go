package state

import (
	"hash/fnv"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// writer is the connection that has set or deleted a retained message. It is zero if there was none, and below LevelV06.
type writer struct {
	client     uint64 // hash of the client id
	connection uint64 // Stamp.Time of its registration
}

// retainedWrite is a command that sets or deletes a retained message.
//
// Its stamp is the time at which a node read the PUBLISH, or found the will due. That can be long after the client has left the
// connection. For example, a client loses node A, connects to node B, and retains "online". A then notices the loss, and retains the
// will "offline" with a later stamp. To keep "online", the writes of one client are ordered by their connections first.
type retainedWrite struct {
	stamp  Stamp
	writer writer
	// isRegistered: the connection has the session. After a netsplit, that may be the earlier of two; see isConnectedToMajority.
	isRegistered bool
}

func (s *State) describeWrite(c *metapb.Command, mountpoint string, by *metapb.Writer) retainedWrite {
	w := retainedWrite{stamp: stampOf(c)}
	if by == nil || s.level < LevelV06 {
		return w
	}
	h := fnv.New64a()
	h.Write([]byte(by.GetClient()))
	w.writer = writer{client: h.Sum64(), connection: by.GetConnection()}
	cur, ok := s.Session(message.SessionID{Mountpoint: mountpoint, ClientID: by.GetClient()})
	w.isRegistered = ok && cur.Stamp.Time == by.GetConnection()
	return w
}

// isReplacedBy reports whether other is a later connection of the same client, and the connection of w has lost the session.
func (w retainedWrite) isReplacedBy(other writer) bool {
	return w.writer.client == other.client && w.writer.connection < other.connection && !w.isRegistered
}

// losesTo reports whether a stored value or deletion, with the given stamp and writer, wins against w.
func (w retainedWrite) losesTo(stamp Stamp, other writer) bool {
	isSuccessor := w.writer.client == other.client && w.writer.connection > other.connection
	return w.isReplacedBy(other) || !isSuccessor && stamp.After(w.stamp)
}
