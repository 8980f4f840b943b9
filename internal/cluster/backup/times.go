package backup

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// timeShift converts the times of records. A file has those of the wall clock, because each cluster has its own steady clock.
type timeShift time.Duration

func (by timeShift) applyToMillis(ms int64) int64 {
	if ms == 0 {
		return 0
	}
	return ms + time.Duration(by).Milliseconds()
}

func (by timeShift) applyToTime(t ticket.Time) ticket.Time {
	if t == 0 {
		return 0
	}
	return ticket.Time(int64(t) + time.Duration(by).Microseconds())
}

func (by timeShift) applyToMessage(m *message.Message) *message.Message {
	if by == 0 || m.Expires == 0 {
		return m
	}
	shifted := *m
	shifted.Expires = by.applyToMillis(m.Expires)
	return &shifted
}

func (by timeShift) applyToQueued(q backupfile.Queued) backupfile.Queued {
	q.Message = by.applyToMessage(q.Message)
	if j := &q.Entry.Job; by != 0 {
		j.ReceivedAt = j.FirstReceived()
		j.Since, j.Due = by.applyToTime(j.Since), by.applyToTime(j.Due)
	}
	return q
}
