package backupfile

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// section is a part of the file. The records of a section are consecutive.
type section int

const (
	noSection section = iota
	headerSection
	provisionSection
	retainedSection
	sessionSection
	queueSection
	trailerSection
)

func sectionOf(r *clusterpb.BackupRecord) section {
	switch r.GetValue().(type) {
	case *clusterpb.BackupRecord_Header:
		return headerSection
	case *clusterpb.BackupRecord_Provision:
		return provisionSection
	case *clusterpb.BackupRecord_Retained:
		return retainedSection
	case *clusterpb.BackupRecord_Session:
		return sessionSection
	case *clusterpb.BackupRecord_Queue, *clusterpb.BackupRecord_Message:
		return queueSection
	case *clusterpb.BackupRecord_Trailer:
		return trailerSection
	}
	return noSection
}

// decoder checks the records of a file, counts them, and passes them to the visitor.
type decoder struct {
	visitor  Visitor
	format   byte
	contents *pb.BackupContents
	section  section
	sessions []string           // keys, in order
	queue    *message.SessionID // that the next message is for
	recent   recentMessages
}

func (d *decoder) hasEnded() bool { return d.section == trailerSection }

func (d *decoder) decode(r *clusterpb.BackupRecord) error {
	next := sectionOf(r)
	if next == noSection || next < d.section || (next == headerSection) != (d.section == noSection) {
		return damaged("a record is unknown or out of order")
	}
	d.section = next
	switch v := r.GetValue().(type) {
	case *clusterpb.BackupRecord_Header:
		d.contents = newContents(v.Header, d.format)
	case *clusterpb.BackupRecord_Provision:
		return d.decodeProvision(v.Provision)
	case *clusterpb.BackupRecord_Retained:
		m, err := decodeMessage(v.Retained)
		if err != nil {
			return err
		}
		d.contents.Retained++
		return visit(d.visitor.OnRetained, m)
	case *clusterpb.BackupRecord_Session:
		return d.decodeSession(v.Session)
	case *clusterpb.BackupRecord_Queue:
		d.queue = new(decodeID(v.Queue))
		if _, ok := slices.BinarySearch(d.sessions, d.queue.Key()); !ok {
			return damaged("it has messages for the unknown session %q", d.queue)
		}
	case *clusterpb.BackupRecord_Message:
		return d.decodeQueued(v.Message)
	case *clusterpb.BackupRecord_Trailer:
		d.contents.OmittedMessages = v.Trailer.GetOmittedMessages()
	}
	return nil
}

func visit[T any](fn func(T) error, record T) error {
	if fn == nil {
		return nil
	}
	return fn(record)
}

func (d *decoder) decodeProvision(encoded []byte) error {
	var p metapb.Provision
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(encoded, &p); err != nil {
		return damaged("%v", err)
	}
	if p.GetIfAccount() != nil || len(p.GetDropAccounts())+len(p.GetDropBans())+len(p.GetDropGroups())+len(p.GetDropKeys())+len(p.GetSettings().GetDrop()) > 0 {
		return damaged("it deletes users, bans, groups, API keys or settings")
	}
	for _, g := range p.GetPutGroups() {
		if err := state.DeclarationFromPB(g).Validate(); err != nil {
			return damaged("invalid group: %v", err)
		}
	}
	countProvision(d.contents, &p)
	return visit(d.visitor.OnProvision, &p)
}

func (d *decoder) decodeSession(r *clusterpb.BackupSession) error {
	s := Session{ID: decodeID(r.GetId()), Expiry: r.GetExpiry(), OfflineSince: r.GetOfflineSince(), SubscriptionsRemoved: r.GetSubscriptionsRemoved()}
	isOutOfOrder := len(d.sessions) > 0 && s.ID.Key() <= d.sessions[len(d.sessions)-1]
	if !isMQTTString(s.ID.Mountpoint) || !isMQTTString(s.ID.ClientID) || isOutOfOrder {
		return damaged("the session %q is invalid or out of order", s.ID)
	}
	d.sessions = append(d.sessions, s.ID.Key())
	s.Proof = message.Proof(r.GetProof())
	if r.User != nil {
		s.User = &message.User{Name: r.GetUser(), Named: r.GetUserNamed()}
	}
	if r.LastLogin != nil {
		s.LastLogin = &message.User{Name: r.GetLastLogin(), Named: true}
	}
	for rest := r.GetSubscriptions(); len(rest) > 0; {
		var sub message.Subscription
		var err error
		sub, rest, err = message.DecodeSubscription(rest)
		if err != nil || sub.QoS > 2 || !isMQTTString(sub.Filter) || topic.ValidateFilter(sub.Filter, 0) != nil {
			return damaged("the session %q has an invalid subscription", s.ID)
		}
		s.Subscriptions = append(s.Subscriptions, sub)
	}
	countSession(d.contents, s)
	return visit(d.visitor.OnSession, s)
}

func (d *decoder) decodeQueued(r *clusterpb.BackupMessage) (err error) {
	hasReceiver := d.queue != nil
	if r.GetWithoutSession() {
		hasReceiver = r.GetGroup() != ""
	}
	if !hasReceiver || r.GetQos() > 2 || !isMQTTString(r.GetGroup()) || !isMQTTString(r.GetFilter()) {
		return damaged("a queued message is invalid")
	}
	q := Queued{WithoutSession: r.GetWithoutSession(), Entry: Entry{
		QoS: byte(r.GetQos()), Retain: r.GetRetain(), SubscriptionIDs: r.GetSubscriptionIds(), Group: r.GetGroup(), Filter: r.GetFilter(),
	}}
	q.Entry.Job, err = decodeJob(r)
	if err != nil {
		return err
	}
	if !q.WithoutSession {
		q.Session = *d.queue
	}
	if r.GetSameAs() == nil {
		q.Message, err = decodeMessage(r.GetMessage())
		if err != nil {
			return err
		}
		d.recent.add(q.Message.ID, len(r.GetMessage()), q.Message)
	} else {
		id, _, err := message.DecodeID(r.GetSameAs())
		q.Message = d.recent.byID[id]
		if err != nil || q.Message == nil {
			return damaged("a queue refers to an unknown message")
		}
	}
	countQueued(d.contents, q)
	return visit(d.visitor.OnQueued, q)
}

func decodeMessage(encoded []byte) (*message.Message, error) {
	m, err := message.Decode(encoded)
	if err == nil {
		err = topic.ValidateName(m.Topic, 0)
	}
	if err == nil && (!isMQTTString(m.Mountpoint) || !isMQTTString(m.Topic)) {
		err = errors.New("a message has an invalid topic")
	}
	if err != nil {
		return nil, damaged("%v", err)
	}
	return m, nil
}

func decodeID(id *clusterpb.SessionID) message.SessionID {
	return message.SessionID{Mountpoint: id.GetMountpoint(), ClientID: id.GetClientId()}
}

// isMQTTString reports whether s can be part of a key: the stores separate names with U+0000.
func isMQTTString(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

func decodeJob(r *clusterpb.BackupMessage) (j storedjob.Job, _ error) {
	if r.GetStoredJob() == nil {
		return decodeFormerJob(r.GetJob()), nil
	}
	in := fields.Reader{Rest: r.GetStoredJob()}
	j.Read(&in, false)
	if in.Err != nil || len(in.Rest) > 0 {
		return j, damaged("a job is invalid")
	}
	return j, nil
}

// decodeFormerJob reads a job of the formats up to 7. It returns the zero value for nil.
func decodeFormerJob(saved *clusterpb.BackupJob) storedjob.Job {
	j := storedjob.Job{
		Since: ticket.Time(saved.GetSince()), Policy: saved.GetPolicy(), Failures: uint16(saved.GetFailures()), Due: ticket.Time(saved.GetDue()),
		WasRefused: saved.GetWasRefused(), ReceivedAt: ticket.Time(saved.GetReceivedAt()), IsHistory: saved.GetIsHistory(), IsCopy: saved.GetIsCopy(),
	}
	if saved.GetDeathReason() != "" {
		j.Death = &storedjob.Death{
			Reason: saved.GetDeathReason(), Member: saved.GetDeathMember(), At: ticket.Time(saved.GetDeathTime()),
			Code: byte(saved.GetDeathCode()), Error: saved.GetDeathError(),
		}
	}
	return j
}
