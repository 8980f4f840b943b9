// Package backupfile writes and reads backup files. A file has no node ids, so it can be loaded into any cluster. Both
// directions are streams, and their memory does not depend on the number of queued messages.
//
// A file consists of:
//
//	8 bytes    "MQBACKUP"
//	1 byte     the format number
//	...        a zstd stream of length-prefixed clusterpb.BackupRecord
//	32 bytes   the SHA-256 of all bytes before it
package backupfile

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// These values are part of the format. Changing one needs a new format number.
const (
	magic = "MQBACKUP"
	// All formats up to this one have the same structure. Each number keeps a file from the releases that would ignore a part of it.
	format = 8
	// window is the size of the zstd window in bytes.
	window = 1 << 20
	// maxRecord is the size limit of a record. A message may have 256 MiB, the limit of MQTT.
	maxRecord = 257 << 20
	// minShared is the encoded size from which later records refer to a message instead of repeating it.
	minShared = 256
	// sharedBytes limits the total size of the messages that can be referred to.
	sharedBytes = 32 << 20
)

// Header describes the cluster that was saved.
type Header = clusterpb.BackupHeader

// Session is a durable session without its messages.
type Session struct {
	ID message.SessionID
	// Expiry is the session expiry interval in seconds.
	Expiry uint32
	// OfflineSince is in Unix milliseconds, and 0 if the client was connected.
	OfflineSince int64
	// User, LastLogin, Proof and SubscriptionsRemoved are as in state.Session.
	User, LastLogin      *message.User
	Proof                message.Proof
	SubscriptionsRemoved bool
	Subscriptions        []message.Subscription
}

// Queued is a message for one session or shared group. The file does not record whether the message was in flight.
type Queued struct {
	Session message.SessionID
	Message *message.Message
	Entry   Entry
	// WithoutSession marks a job that belongs only to its group. Session is zero then.
	WithoutSession bool
}

// IsDelayed reports whether the message has not been published yet.
func (q Queued) IsDelayed() bool { return groupinfo.IsDelayedGroup(q.Entry.Group, q.Entry.Filter) }

// Entry says how a queued message is delivered. It mirrors msgstore.Entry, which would link the database into mqadmin.
type Entry struct {
	QoS             byte
	Retain          bool
	SubscriptionIDs []uint32
	// Group and Filter name the shared subscription that chose the session, if any.
	Group, Filter string
	// Job is zero outside of groups, and in the files of the first versions.
	Job storedjob.Job
}

func newContents(h *Header, fileFormat byte) *pb.BackupContents {
	return &pb.BackupContents{
		Format: uint32(fileFormat), Created: timestamppb.New(time.UnixMilli(h.GetCreated())), Cluster: message.ClusterID(h.GetCluster()).String(),
		Version: h.GetVersion(), Nodes: h.GetNodes(), MissingNodes: h.GetMissingNodes(), WithoutQuorum: h.GetWithoutQuorum(),
		CopiedNodes: h.GetCopiedNodes(),
	}
}

func countProvision(c *pb.BackupContents, p *metapb.Provision) {
	c.Users += uint64(len(p.GetPutAccounts()))
	c.Rules += uint64(len(p.GetRules()))
	c.Groups += uint64(len(p.GetPutGroups()))
	c.Bans += uint64(len(p.GetPutBans()))
	for _, k := range p.GetPutKeys() {
		if !(apikey.Key{Scope: k.GetScope()}).IsLogout() {
			c.ApiKeys++
		}
	}
	c.Settings += uint64(len(p.GetSettings().GetSet()))
}

func countSession(c *pb.BackupContents, s Session) {
	c.Sessions++
	c.Subscriptions += uint64(len(s.Subscriptions))
}

func countQueued(c *pb.BackupContents, q Queued) {
	if q.Entry.Job.IsKeyPage() {
		return
	}
	if q.IsDelayed() {
		c.DelayedMessages++
		return
	}
	c.Messages++
	c.PayloadBytes += uint64(len(q.Message.Payload))
}

// recentMessages are the messages that a record can refer to. Writer and reader add the same messages in the same order,
// so both forget the same ones.
type recentMessages struct {
	byID  map[message.ID]*message.Message // the writer needs only the keys
	order fifo.Queue[recentMessage]
	bytes int
}

type recentMessage struct {
	id   message.ID
	size int
}

func (r *recentMessages) add(id message.ID, encodedSize int, m *message.Message) {
	if id.IsZero() || encodedSize < minShared || encodedSize > sharedBytes {
		return
	}
	r.bytes += encodedSize
	for r.bytes > sharedBytes {
		oldest := r.order.PopFront()
		delete(r.byID, oldest.id)
		r.bytes -= oldest.size
	}
	if r.byID == nil {
		r.byID = map[message.ID]*message.Message{}
	}
	r.byID[id] = m
	r.order.Push(recentMessage{id, encodedSize})
}
