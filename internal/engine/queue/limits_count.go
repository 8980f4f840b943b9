package queue

// The number of messages that a queue may hold depends on its options, on whether its client is online, and on the quota of its user.

// FixLimits gives a session its own limits, which are not automatic and do not follow the settings. A nil argument changes nothing.
func (o *Options) FixLimits(online, offline *int) {
	if online != nil {
		o.MaxOnline, o.HasAutoOnline = *online, false
	}
	if offline != nil {
		o.MaxOffline, o.HasAutoOffline = *offline, false
		o.HasLiveOfflineCount = false
	}
}

// messageLimit returns the limit for the waiting messages, or -1. The caller has locked q.mu.
func (q *Queue) messageLimit() int {
	if q.att != nil {
		return q.onlineLimit()
	}
	return q.offlineLimit()
}

func (q *Queue) onlineLimit() int { return q.adjustLimit(q.opts.MaxOnline, q.opts.HasAutoOnline) }

func (q *Queue) offlineLimit() int {
	return q.adjustLimit(q.opts.MaxOffline, q.opts.HasAutoOffline)
}

// adjustLimit returns the limit that applies to messages of QoS 1 and 2, or -1. An automatic limit does not apply to them, and a queue
// above its user's quota is full with one message.
func (q *Queue) adjustLimit(configured int, isAuto bool) int {
	switch {
	case q.stored && configured != 0 && q.isOverQuota():
		return 1 // with 0, the queue would not refuse publishers
	case isAuto:
		return -1
	}
	return configured
}

// updateOfflineLimits applies changed settings, because an offline client cannot fetch them by connecting. The caller has locked q.mu.
func (q *Queue) updateOfflineLimits() {
	isLive := q.opts.HasLiveOfflineCount || q.opts.HasLiveOfflineBytes
	if q.att != nil || !isLive {
		return
	}
	o, live := *q.opts, q.m.cfg.Settings.QueueOptions()
	if o.HasLiveOfflineCount {
		o.MaxOffline, o.HasAutoOffline = live.MaxOffline, live.HasAutoOffline
	}
	if o.HasLiveOfflineBytes && o.MaxOfflineBytes != live.MaxOfflineBytes {
		o.MaxOfflineBytes = live.MaxOfflineBytes
		q.backlog.diskBytes = 0 // it is not counted without a limit
	}
	if o != *q.opts {
		q.opts = q.m.shareOptions(o)
		q.eviction = nil // its debt refers to the former limits
	}
}

// hasUnstoredRoom reports whether the count admits another QoS 0 message. With an automatic limit, only the messages in
// memory count. The caller has locked q.mu.
func (q *Queue) hasUnstoredRoom() bool {
	count := q.countUnblocked()
	if q.opts.HasAutoOnline {
		count = q.backlog.memory.Len()
	}
	return q.opts.MaxOnline < 0 || count < q.opts.MaxOnline
}

// admitUnstored is admitMessage for a QoS 0 message in a queue with an automatic limit. It displaces only others of its kind.
func (in *arrival) admitUnstored() bool {
	q := in.q
	if memory := &q.backlog.memory; !q.hasUnstoredRoom() && q.opts.LIFO && memory.Len() > 0 {
		if oldest := memory.Front(); oldest.seq != 0 {
			q.backlog.unloadMemory()
		} else if !q.mustKeep(oldest.msg, oldest.qos) {
			q.dropEntry(memory.PopFront())
		}
	}
	return q.hasUnstoredRoom() && in.freeMemory()
}
