package backupfile

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Writer writes a backup file. Its Add methods must be called in the order in which they are declared.
type Writer struct {
	file     *summingWriter
	records  *zstd.Encoder
	contents *pb.BackupContents
	queue    *message.SessionID // of the last message
	recent   recentMessages
}

// summingWriter computes the size and the checksum of a file.
type summingWriter struct {
	w    io.Writer
	sum  hash.Hash
	size uint64
}

func (w *summingWriter) Write(b []byte) (int, error) {
	w.sum.Write(b)
	w.size += uint64(len(b))
	return w.w.Write(b)
}

// NewWriter writes the beginning of a file to out.
func NewWriter(out io.Writer, h *Header) (*Writer, error) {
	w := &Writer{file: &summingWriter{w: out, sum: sha256.New()}, contents: newContents(h, format)}
	if _, err := w.file.Write(append([]byte(magic), format)); err != nil {
		return nil, err
	}
	var err error
	w.records, err = zstd.NewWriter(w.file,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	return w, w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Header{Header: h}})
}

func (w *Writer) write(r *clusterpb.BackupRecord) error {
	if size := proto.Size(r); size > maxRecord {
		return fmt.Errorf("a record of %d bytes exceeds the limit of %d bytes per record in a backup file", size, maxRecord)
	}
	_, err := protodelim.MarshalTo(w.records, r)
	return err
}

// AddProvision adds users, ACL rules, bans, API keys and settings.
func (w *Writer) AddProvision(p *metapb.Provision) error {
	encoded, err := proto.Marshal(p)
	if err != nil {
		return err
	}
	countProvision(w.contents, p)
	return w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Provision{Provision: encoded}})
}

// AddRetained adds a retained message.
func (w *Writer) AddRetained(m *message.Message) error {
	w.contents.Retained++
	return w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Retained{Retained: m.AppendBinary(nil)}})
}

// AddSession adds a session. Sessions must be added in the order of SessionID.Key.
func (w *Writer) AddSession(s Session) error {
	r := &clusterpb.BackupSession{Id: encodeID(s.ID), Expiry: s.Expiry, OfflineSince: s.OfflineSince, SubscriptionsRemoved: s.SubscriptionsRemoved}
	r.Proof = uint32(s.Proof)
	if s.User != nil {
		r.User, r.UserNamed = &s.User.Name, s.User.Named
	}
	if s.LastLogin != nil && s.LastLogin.Named {
		r.LastLogin = &s.LastLogin.Name
	}
	for _, sub := range s.Subscriptions {
		r.Subscriptions = sub.AppendBinary(r.Subscriptions)
	}
	countSession(w.contents, s)
	return w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Session{Session: r}})
}

// AddQueued appends a message to the queue of a session that was added before, or to a group.
func (w *Writer) AddQueued(q Queued) error {
	if !q.WithoutSession && (w.queue == nil || *w.queue != q.Session) {
		w.queue = new(q.Session)
		if err := w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Queue{Queue: encodeID(q.Session)}}); err != nil {
			return err
		}
	}
	e := q.Entry
	r := &clusterpb.BackupMessage{Qos: uint32(e.QoS), Retain: e.Retain, SubscriptionIds: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter}
	r.WithoutSession = q.WithoutSession
	if e.Job.Since != 0 {
		r.StoredJob = e.Job.AppendBinary(nil)
	}
	if _, isRecent := w.recent.byID[q.Message.ID]; isRecent {
		r.Body = &clusterpb.BackupMessage_SameAs{SameAs: q.Message.ID.AppendBinary(nil)}
	} else {
		encoded := q.Message.AppendBinary(make([]byte, 0, q.Message.Size()))
		r.Body = &clusterpb.BackupMessage_Message{Message: encoded}
		w.recent.add(q.Message.ID, len(encoded), nil)
	}
	countQueued(w.contents, q)
	return w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Message{Message: r}})
}

// CountOmitted records that a message could not be saved because no durable session can receive it.
func (w *Writer) CountOmitted() { w.contents.OmittedMessages++ }

// Finish writes the end of the file and returns its contents.
func (w *Writer) Finish() (*pb.BackupContents, error) {
	trailer := &clusterpb.BackupTrailer{OmittedMessages: w.contents.GetOmittedMessages()}
	if err := w.write(&clusterpb.BackupRecord{Value: &clusterpb.BackupRecord_Trailer{Trailer: trailer}}); err != nil {
		return nil, err
	}
	if err := w.records.Close(); err != nil {
		return nil, err
	}
	if _, err := w.file.Write(w.file.sum.Sum(nil)); err != nil {
		return nil, err
	}
	w.contents.FileBytes = w.file.size
	return w.contents, nil
}

func encodeID(id message.SessionID) *clusterpb.SessionID {
	return &clusterpb.SessionID{Mountpoint: id.Mountpoint, ClientId: id.ClientID}
}
