package queue

// This file finds the number of messages that a queue may hold at present.

// FixLimits gives a session its own limits, which follow neither the disk nor the settings. A nil argument changes nothing.
func (o *Options) FixLimits(online, offline *int) {
	if online != nil {
		o.MaxOnline, o.OnlineFollowsDisk = *online, false
	}
	if offline != nil {
		o.MaxOffline, o.OfflineFollowsDisk = *offline, false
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

func (q *Queue) onlineLimit() int { return q.adjustLimit(q.opts.MaxOnline, q.opts.OnlineFollowsDisk) }

func (q *Queue) offlineLimit() int {
	return q.adjustLimit(q.opts.MaxOffline, q.opts.OfflineFollowsDisk)
}

func (q *Queue) adjustLimit(configured int, followsDisk bool) int {
	switch {
	case !q.stored || configured == 0:
		return configured
	case q.isOverQuota():
		return 1 // with 0, the queue would not refuse publishers
	case followsDisk && !q.lacksDiskRoom():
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
		o.MaxOffline, o.OfflineFollowsDisk = live.MaxOffline, live.OfflineFollowsDisk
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

// hasUnstoredRoom reports whether the count admits another QoS 0 message. If the stored messages follow the disk, only those in
// memory count. The caller has locked q.mu.
func (q *Queue) hasUnstoredRoom() bool {
	count := q.countUnblocked()
	if q.stored && q.opts.OnlineFollowsDisk {
		count = q.backlog.memory.Len()
	}
	return q.opts.MaxOnline < 0 || count < q.opts.MaxOnline
}

// admitUnstored is admitMessage for a QoS 0 message in a queue that follows the disk. It never displaces a stored message.
func (in *arrival) admitUnstored() bool {
	q := in.q
	if memory := &q.backlog.memory; !q.hasUnstoredRoom() && q.opts.LIFO {
		if memory.Len() > 0 && memory.Front().seq != 0 {
			q.backlog.unloadMemory()
		} else if memory.Len() > 0 {
			q.dropEntry(memory.PopFront())
		}
	}
	return q.hasUnstoredRoom() && in.freeMemory()
}
