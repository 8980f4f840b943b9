package migratecmd

import (
	"context"
	"math"
)

// prepareMove makes the checks that concern all queues, and asks for confirmation. It changes nothing in either broker.
func (in *importer) prepareMove(ctx context.Context, src *source, list []*session) (q *queueMover, err error) {
	q = &queueMover{in: in, src: src, maxOnline: math.MaxInt64, lengths: queueLengths{src: src}, relays: make(chan struct{}, maxRelays)}
	in.progress.Report("checking the queues of " + src.name())
	if src.o.from == fromMosquitto {
		err = q.inspectMosquitto(ctx, list)
	} else {
		err = q.inspectVerneMQ(ctx)
	}
	if err == nil {
		q.room, err = in.readRoom(ctx)
	}
	if err != nil {
		return nil, err
	}
	in.progress.Close() // it would overwrite the question
	defer func() { in.progress = in.f.Progress() }()
	in.f.Note("warning: --queues empties the queues of %s at %s; afterwards only this cluster has their messages", src.name(), src.o.vernemq)
	if src.o.from == fromMosquitto {
		in.f.Note("warning: mosquitto disconnects a named client that is online, and deletes the queued messages that this login may not read")
	}
	for _, warning := range q.room.listShortages(list) {
		in.f.Note("warning: %s", warning)
	}
	return q, in.f.Confirm("Move the queued messages?")
}

func (q *queueMover) inspectVerneMQ(ctx context.Context) (err error) {
	if q.listeners, err = q.src.findListeners(ctx); err != nil {
		return err
	}
	if q.version, err = q.src.readVersion(ctx); err != nil {
		return err
	}
	limits, err := q.src.readOnlineLimits(ctx)
	q.maxOnline = limits.lowest
	return err
}

func (q *queueMover) inspectMosquitto(ctx context.Context, list []*session) (err error) {
	if q.before, err = q.src.readStatistics(ctx); err != nil {
		return err
	}
	if others := q.before.offlineClients - int64(len(list)); others > 0 && !q.src.o.isPartial {
		q.in.addNote("warning: mosquitto has %d offline sessions, and --clients names only %d", q.before.offlineClients, len(list))
	}
	q.forbidden, err = q.src.findForbidden(ctx, list)
	return err
}
