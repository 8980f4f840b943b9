package queue

import "github.com/mqadmin/mqadmin/internal/base/fifo"

// entryList is a fifo of entries that also knows their size. Change it only through the methods of this type, because those of the
// embedded queue would not update the sums.
type entryList struct {
	fifo.Queue[*entry]
	bytes   int
	withQoS tally // of the entries with a QoS above 0
}

func (l *entryList) Push(e *entry) {
	l.bytes += int(e.size)
	if e.qos > 0 {
		l.withQoS.add(e)
	}
	l.Queue.Push(e)
}

func (l *entryList) PopFront() *entry { return l.subtractSize(l.Queue.PopFront()) }

func (l *entryList) PopBack() *entry { return l.subtractSize(l.Queue.PopBack()) }

func (l *entryList) subtractSize(e *entry) *entry {
	l.bytes -= int(e.size)
	if e.qos > 0 {
		l.withQoS.subtract(e)
	}
	return e
}

func (l *entryList) Clear() { *l = entryList{} }

func (l *entryList) Filter(ok func(*entry) bool) {
	l.Queue.Filter(func(e *entry) bool {
		if ok(e) {
			return true
		}
		l.subtractSize(e)
		return false
	})
}
