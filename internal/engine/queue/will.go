package queue

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Will is the message that the broker publishes if a client's connection ends without
// DISCONNECT. From CONNECT on it is in the metadata or on this node's disk, for clean sessions too.
type Will struct {
	// Message gets its ID and Expires when it is published.
	Message *message.Message
	// Delay is the time between the end of the connection and the publication. The end of
	// the session cuts it short (MQTT 5.0 §3.1.3.2.2).
	Delay time.Duration
	// Expiry is the message expiry interval in seconds, valid if HasExpiry is set.
	Expiry    uint32
	HasExpiry bool
	// AllowNetsplit and SharePolicy are the settings of the session at CONNECT.
	AllowNetsplit bool
	SharePolicy   string
	// Due is the time of publication in Unix milliseconds; 0 while the client is connected.
	Due int64
	// Author is nil for the will of a bridge, and for one that was stored without it.
	Author *WillAuthor

	// The fields below are not encoded.

	// Epoch is the registration of the connection; zero for a will from the disk.
	Epoch message.Epoch
	// Stamp is that of the registration, or 0 if it is not known.
	Stamp uint64
	// Token identifies the copy of the will in the metadata. Only a will without one is stored on this node's disk.
	Token uint64
}

const formatWill = 1

// willClusterBytes and two numbers are the epoch that former versions have stored.
const willClusterBytes = 8

const (
	willHasExpiry = 0x01
	willNetsplit  = 0x02
)

// AppendBinary appends the stored form of the will to b.
func (w *Will) AppendBinary(b []byte) []byte {
	b = fields.AppendNumbers(w.Author.appendBinary(b), formatWill, fields.Flag(w.HasExpiry)*willHasExpiry|fields.Flag(w.AllowNetsplit)*willNetsplit)
	b = append(b, make([]byte, willClusterBytes)...)
	b = fields.AppendNumbers(b, 0, 0, uint64(w.Delay/time.Millisecond), uint64(w.Due), uint64(w.Expiry))
	return w.Message.AppendBinary(fields.AppendStrings(b, w.SharePolicy))
}

// DecodeWill decodes a stored will, which must fill b.
func DecodeWill(b []byte) (w Will, err error) {
	r := &fields.Reader{Rest: b}
	format := r.Number()
	if format == formatWillAuthor {
		w.Author, format = readWillAuthor(r), r.Number()
	}
	if format != formatWill {
		return Will{}, fmt.Errorf("decoding will: %w", cmp.Or(r.Err, message.ErrFormat))
	}
	flags := r.Number()
	w.HasExpiry, w.AllowNetsplit = flags&willHasExpiry != 0, flags&willNetsplit != 0
	r.Rest = r.Rest[min(willClusterBytes, len(r.Rest)):]
	_, _ = r.Number(), r.Number()
	w.Delay = time.Duration(r.Number()) * time.Millisecond
	w.Due = int64(r.Number())
	w.Expiry = uint32(r.Number())
	w.SharePolicy = r.Text()
	w.Message, err = message.Decode(r.Rest)
	if err = cmp.Or(r.Err, err); err != nil {
		return Will{}, fmt.Errorf("decoding will: %w", err)
	}
	return w, nil
}

// WillAuthor has what any node needs to authorize a will again when it is due.
type WillAuthor struct {
	User message.User
	// NeedsRule says that an ACL rule allowed the will at CONNECT.
	NeedsRule bool
	// Plugins are the authz_plugins of the listener; empty for all.
	Plugins []string
}

// formatWillAuthor begins an author, which is followed by a will in formatWill.
const formatWillAuthor = 2

const (
	authorNamed     = 0x01
	authorNeedsRule = 0x02
)

func (a *WillAuthor) appendBinary(b []byte) []byte {
	if a == nil {
		return b
	}
	b = fields.AppendNumbers(b, formatWillAuthor, fields.Flag(a.User.Named)*authorNamed|fields.Flag(a.NeedsRule)*authorNeedsRule)
	return fields.AppendStrings(b, a.User.Name, strings.Join(a.Plugins, " "))
}

func readWillAuthor(r *fields.Reader) *WillAuthor {
	flags := r.Number()
	return &WillAuthor{
		User: message.User{Name: r.Text(), Named: flags&authorNamed != 0}, NeedsRule: flags&authorNeedsRule != 0,
		Plugins: strings.Fields(r.Text()),
	}
}

// willKeeper stores the wills of a node, and publishes those that are due.
type willKeeper struct {
	publisher Wills
	m         *Manager
	due       atomic.Int32 // number of wills that are being published and deleted

	mu sync.Mutex // guards stored, and keeps the batches in order
	// stored has the wills that are on this node's disk. Its pointers identify them, so that a connection that ends late cannot delete or
	// replace the will of its successor.
	stored map[message.SessionID]*Will
}

// restore reads the wills of the previous process.
func (k *willKeeper) restore() error {
	err := k.m.cfg.Store.Wills(func(id message.SessionID, b []byte) bool {
		if w, err := DecodeWill(b); err != nil {
			k.m.log.Error("a stored will message cannot be decoded and is discarded", "client", id, "error", err)
		} else {
			k.stored[id] = &w
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("could not read the will messages stored on this node: %w", err)
	}
	return nil
}

func (k *willKeeper) resumeAll() {
	k.mu.Lock()
	wills := maps.Clone(k.stored)
	k.mu.Unlock()
	for id, w := range wills {
		k.resume(id, w)
	}
}

// startWillTimer publishes q.absence.will after a delay. The caller has locked q.mu.
func (q *Queue) startWillTimer(after time.Duration) {
	w := q.absence.will
	q.absence.willTimer = q.m.cfg.Txns.AfterFunc(after, func() {
		q.mu.Lock()
		mine := q.absence.will == w
		if mine {
			q.absence.will = nil
		}
		q.mu.Unlock()
		if mine {
			q.m.wills.publish(q.id, w)
		}
	})
}

// publishLate publishes the will of a connection whose queue already belongs to another
// one. A delayed will is published only if the session has ended; otherwise the session was
// resumed in time [MQTT-3.1.3-9].
func (k *willKeeper) publishLate(q *Queue, w *Will, ended bool) {
	if w != nil && (ended || w.Delay <= 0) {
		k.publish(q.id, w)
	}
}

// publish publishes w, and deletes it from the disk only if that has succeeded.
func (k *willKeeper) publish(id message.SessionID, w *Will) {
	k.due.Add(1)
	done := func(err error) {
		go func() { // the callback may come from the store
			defer k.due.Add(-1)
			if err != nil {
				k.m.log.Info("a will was not published; the broker keeps the will message and tries again later",
					"client", id.String(), "topic", w.Message.Topic, "reason", err)
				return
			}
			k.delete(id, w)
		}()
	}
	k.publisher.Publish(id, *w, done)
}

// willsTimeout is how long a stop waits for destinations of wills, which may be on nodes that do not
// answer.
const willsTimeout = 2 * time.Second

// awaitPublished returns when the published wills are deleted from the disk. The next process would publish
// them again.
func (k *willKeeper) awaitPublished() {
	ctx, cancel := context.WithTimeout(context.Background(), willsTimeout)
	defer cancel()
	cadence.Await(ctx, 50*time.Millisecond, func() bool { return k.due.Load() == 0 })
}

// store stores w as the will of the session. If former is not nil, it does so only while
// former is the stored one.
func (k *willKeeper) store(id message.SessionID, former, w *Will, done func(error)) {
	if w.Token != 0 && former == nil {
		k.delete(id, nil) // of a former connection
	}
	if k.m.cfg.Store == nil || w.Token != 0 {
		done(nil)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if former != nil && k.stored[id] != former {
		return // a newer connection has set another will
	}
	k.stored[id] = w
	b := k.m.cfg.Store.NewBatch()
	b.PutWill(id, w.AppendBinary(nil))
	k.m.cfg.Store.Commit(b, done)
}

// delete deletes the session's will from the disk if it is w; with nil it deletes any.
func (k *willKeeper) delete(id message.SessionID, w *Will) {
	if k.m.cfg.Store == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if at, ok := k.stored[id]; !ok || w != nil && at != w {
		return
	}
	delete(k.stored, id)
	b := k.m.cfg.Store.NewBatch()
	b.DeleteWill(id)
	k.m.cfg.Store.Commit(b, k.m.logCommit)
}

// resume continues the delay of a will that was read from the store, or publishes it.
// The connection that set it ended with the previous process.
func (k *willKeeper) resume(id message.SessionID, w *Will) {
	q := k.m.Get(id)
	remaining := w.Delay
	if w.Due != 0 {
		remaining = min(k.m.clock().Until(time.UnixMilli(w.Due)), w.Delay) // the clock may have been set back
	}
	if q == nil {
		k.publish(id, w)
		return
	}
	q.mu.Lock()
	resumed := q.att != nil
	if !resumed && remaining > 0 {
		q.absence.will = w
		q.startWillTimer(remaining)
	}
	q.mu.Unlock()
	switch {
	case resumed: // the session was resumed in time
		k.delete(id, w)
	case remaining <= 0:
		k.publish(id, w)
	}
}
