package backup

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file is the part of each node in a restore: it creates the sessions that it will own, and fills their queues.

// maxPageBytes is the size from which the messages of a queue continue in another page.
const maxPageBytes = 128 << 10

// Load creates the sessions of a file, and answers when they are on disk.
func (n nodeService) Load(stream clusterpb.BackupService_LoadServer) error {
	if err := n.checkCaller(stream.Context()); err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(stream.Context())
	defer fail(nil)
	if err := n.s.loading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer n.s.loading.Release(1)
	if err := n.s.cfg.Meta.WaitApplied(ctx, first.GetIndex()); err != nil {
		return err
	}
	l := &loader{
		s: n.s, restore: first.GetRestore(), began: n.s.cfg.Clock.Now(), fail: fail,
		queues: map[message.SessionID]restoredQueue{}, room: semaphore.NewWeighted(pendingBytes),
	}
	l.jobs, err = n.s.cfg.Groups.BeginRestore(ctx, first.GetFile(), first.GetFollowsInterrupted())
	if err != nil {
		return err
	}
	// The declarations of groups precede their jobs in the file, so the coordinator has proposed them before it sends the first job.
	l.awaitDeclarations = sync.OnceValue(func() error { return n.s.cfg.Meta.Sync(ctx) })
	l.creating.SetLimit(commandsAtOnce)
	file := backupfile.JoinParts(func() ([]byte, error) {
		req, err := stream.Recv()
		if err == nil && n.s.cfg.Meta.UnfinishedRestore() != l.restore {
			return nil, state.ErrRestoreReplaced
		}
		return req.GetData(), err
	})
	_, err = backupfile.Read(file, backupfile.Visitor{
		OnSession: func(s backupfile.Session) error { return l.addSession(ctx, s) },
		OnQueued:  func(q backupfile.Queued) error { return l.addQueued(ctx, q) },
	})
	if err = cmp.Or(l.finish(ctx), err); err != nil {
		return err
	}
	return stream.SendAndClose(&clusterpb.LoadResponse{})
}

// loader is the state of one Load call.
type loader struct {
	s       *Service
	restore uint64
	began   time.Time
	jobs    *group.Restorer
	fail    context.CancelCauseFunc // ends the call with an error from another goroutine

	// awaitDeclarations returns when this node knows the restored groups, whose policies decide how their jobs are stored.
	awaitDeclarations func() error

	creating errgroup.Group
	mu       sync.Mutex // guards queues while sessions are created
	queues   map[message.SessionID]restoredQueue

	page      []queue.Stored // the next messages for the session pageOf, or jobs if that is zero
	pageOf    message.SessionID
	pageBytes int
	room      *semaphore.Weighted // for the bytes of pages that are being written
}

type restoredQueue struct {
	*queue.Queue
	offlineSince time.Time // zero for the queue of a bridge, which existed before
}

func (l *loader) addSession(ctx context.Context, s backupfile.Session) error {
	l.creating.Go(func() error {
		q, err := l.createSession(ctx, s)
		if err != nil {
			l.fail(fmt.Errorf("creating the session %s: %w", s.ID, err))
			return nil
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.queues[s.ID] = q
		return nil
	})
	return context.Cause(ctx)
}

func (l *loader) createSession(ctx context.Context, s backupfile.Session) (restoredQueue, error) {
	cfg := &l.s.cfg
	if s.ID.Has(message.Configured) { // the configuration of this cluster decides about its subscriptions
		q := cfg.Queues.Get(s.ID)
		if q == nil {
			return restoredQueue{}, queue.ErrNoSession
		}
		return restoredQueue{Queue: q}, nil
	}
	since := cmp.Or(s.OfflineSince, l.began.UnixMilli())
	epoch, err := cfg.Meta.RestoreSession(ctx, l.restore, &state.Session{
		ID: s.ID, Durable: true, Expiry: s.Expiry, ConnectedAt: since, OfflineSince: since, Absence: state.AbsenceEnded,
		User: s.User, LastLogin: s.LastLogin, Proof: s.Proof, SubscriptionsRemoved: s.SubscriptionsRemoved,
		ResetPending: true, // the client may have used its packet identifiers for other messages since the backup
	}, s.Subscriptions)
	if err != nil {
		return restoredQueue{}, err
	}
	q, err := cfg.Queues.Open(queue.OpenRequest{
		ID: s.ID, Epoch: epoch, Durable: true, Clean: true, Expiry: s.Expiry, Options: cfg.QueueOptions(),
		Subscriptions: func() []message.Subscription { return s.Subscriptions },
	})
	return restoredQueue{q, time.UnixMilli(since)}, err
}

func (l *loader) addQueued(ctx context.Context, q backupfile.Queued) error {
	if q.Session != l.pageOf || l.pageBytes >= maxPageBytes {
		if err := l.writePage(ctx); err != nil {
			return err
		}
	}
	e := msgstore.Entry{QoS: q.Entry.QoS, Retain: q.Entry.Retain, SubscriptionIDs: q.Entry.SubscriptionIDs, Group: q.Entry.Group, Filter: q.Entry.Filter}
	if q.WithoutSession {
		if err := l.awaitDeclarations(); err != nil {
			return fmt.Errorf("reading the restored groups: %w", err)
		}
		e.Job = l.completeJob(q.Entry.Job)
	}
	l.page, l.pageOf = append(l.page, queue.Stored{Message: q.Message, Entry: e}), q.Session
	l.pageBytes += q.Message.Size() + recordCost
	return nil
}

// writePage appends the collected messages to their queue. It waits only if too many pages are being written.
func (l *loader) writePage(ctx context.Context) error {
	_ = l.creating.Wait() // errors are in ctx
	id, page, size := l.pageOf, l.page, int64(min(l.pageBytes, pendingBytes))
	l.page, l.pageBytes = nil, 0
	if len(page) == 0 || ctx.Err() != nil || l.room.Acquire(ctx, size) != nil {
		return context.Cause(ctx)
	}
	restore, receiver := l.jobs.Restore, "a shared group"
	if page[0].Entry.Job.Since == 0 {
		restore, receiver = l.queues[id].Restore, "session "+id.String()
	}
	restore(page, func(err error) {
		if err != nil {
			l.fail(fmt.Errorf("could not store the messages of %s: %w", receiver, err))
		}
		l.room.Release(size)
	})
	return nil
}

// finish waits for the disk and starts the expiry of the sessions. Starting it earlier could delete a queue that is being filled.
func (l *loader) finish(ctx context.Context) error {
	if l.writePage(ctx) != nil || l.room.Acquire(ctx, pendingBytes) != nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for _, q := range l.queues {
		if !q.offlineSince.IsZero() {
			q.SetOfflineSince(q.offlineSince)
		}
	}
	return l.s.cfg.Store.CommitAndWait(ctx, l.s.cfg.Store.NewBatch()) // waits for the records and subscriptions
}
