package quota

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Consumer is a user, or a topic filter with its mountpoint, and the amount that it has of a limit.
type Consumer struct {
	Mountpoint, Name string
	Amount           int64
}

// FindLargestUser returns the user with the largest amount, and of several the first by name.
func FindLargestUser(amounts map[string]int64) (largest Consumer) {
	for name, amount := range amounts {
		if amount > largest.Amount || amount == largest.Amount && name < largest.Name {
			largest = Consumer{Name: name, Amount: amount}
		}
	}
	return largest
}

// MeasureSessions returns the memory of the durable sessions of each user.
func MeasureSessions(v *state.View) map[string]int64 {
	amounts := map[string]int64{}
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		if s.Durable {
			amounts[s.CountedUser()] += v.MemoryOf(s)
		}
		return true
	})
	return amounts
}

// maxPrefixLevels bounds the passes of FindLargestPrefix over the messages.
const maxPrefixLevels = 5

// FindLargestPrefix returns a filter for the first topic level with the largest retained messages in total. It adds further
// levels while one of them has three quarters of that, because all topics may begin with the name of a site.
func FindLargestPrefix(v *state.View, measure func(*message.Packed) int) Consumer {
	largest := findLargestChild(v, Consumer{}, measure)
	enough := largest.Amount * 3 / 4
	for levels := 1; strings.HasSuffix(largest.Name, "/"); levels++ {
		child := findLargestChild(v, largest, measure)
		if child.Amount < enough || levels == maxPrefixLevels {
			largest.Name += "#"
			break
		}
		largest = child
	}
	return largest
}

// findLargestChild returns the largest prefix with one more level than parent. It ends with a slash unless it is a whole topic.
// The zero parent stands for all mountpoints. Topics with the same prefix are adjacent, so the search needs no table.
func findLargestChild(v *state.View, parent Consumer, measure func(*message.Packed) int) (largest Consumer) {
	var current Consumer
	v.RetainedFrom(parent.Mountpoint, parent.Name, func(r *state.Retained) bool {
		m := &r.Message
		mountpoint, prefix := m.Mountpoint(), m.Topic()
		rest, isBelow := strings.CutPrefix(prefix, parent.Name)
		if parent.Name != "" && (!isBelow || mountpoint != parent.Mountpoint) {
			return false
		}
		if i := strings.IndexByte(rest, '/'); i >= 0 {
			prefix = prefix[:len(parent.Name)+i+1]
		}
		if mountpoint != current.Mountpoint || prefix != current.Name {
			current = Consumer{Mountpoint: mountpoint, Name: prefix}
		}
		current.Amount += int64(measure(m))
		if current.Amount > largest.Amount {
			largest = current
		}
		return true
	})
	return largest
}
