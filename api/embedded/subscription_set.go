package embedded

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"sync"

	mqtt "github.com/mochi-mqtt/server/v2"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// storedNames is the number of names under which findStored looks for the session of a key.
const storedNames = 64

// nameSessions yields the names for the session of a key. They are the same in each run of the program. A key needs a
// further name if the program subscribes again while the former session still empties its queue.
func (k subscriptionKey) nameSessions(yield func(number int, name string) bool) {
	sum := sha256.Sum256([]byte(k.filter))
	first := fmt.Sprintf("%d-%x", k.id, sum[:8])
	for number, name := 0, first; yield(number, name); number++ {
		name = first + "-" + strconv.Itoa(number+1)
	}
}

// subscriptionSet has the subscriptions of this run of the program.
type subscriptionSet struct {
	// isTemporary says that the data of the node ends with it, so that no later run can continue a subscription.
	isTemporary bool
	closing     latch.Latch // closed under mu

	mu     sync.Mutex // guards the fields below
	active map[subscriptionKey]*subscription
	names  map[string]bool // also of those that are ending
}

// add returns nil after closeAll. isStored reports whether the node has a subscription with a name.
func (set *subscriptionSet) add(key subscriptionKey, handler mqtt.InlineSubFn, isStored func(string) bool) (_ *subscription, isNew bool) {
	var name string
	if !set.isActive(key) {
		name = set.findStored(key, isStored)
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.closing.IsClosed() {
		return nil, false
	}
	if sub := set.active[key]; sub != nil {
		sub.handler.Store(&handler)
		return sub, false
	}
	if set.active == nil {
		set.active, set.names = map[subscriptionKey]*subscription{}, map[string]bool{}
	}
	for _, next := range key.nameSessions {
		if name != "" && !set.names[name] {
			break
		}
		name = next
	}
	sub := &subscription{key: key, name: name, ending: make(chan struct{}), decided: make(chan struct{})}
	sub.handler.Store(&handler)
	set.active[key], set.names[name] = sub, true
	return sub, true
}

// findStored returns the name of the subscription that an earlier run has left for a key, or "".
func (set *subscriptionSet) findStored(key subscriptionKey, isStored func(string) bool) string {
	for number, name := range key.nameSessions {
		if number == storedNames {
			break
		}
		if isStored(name) && !set.hasName(name) {
			return name
		}
	}
	return ""
}

func (set *subscriptionSet) isActive(key subscriptionKey) bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.active[key] != nil
}

func (set *subscriptionSet) hasName(name string) bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.names[name]
}

func (set *subscriptionSet) end(key subscriptionKey) *subscription {
	set.mu.Lock()
	defer set.mu.Unlock()
	sub := set.active[key]
	if sub != nil {
		close(sub.ending)
		delete(set.active, key)
	}
	return sub
}

// closeAll makes all subscriptions disconnect.
func (set *subscriptionSet) closeAll() {
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.isTemporary {
		for _, sub := range set.active {
			close(sub.ending)
		}
		clear(set.active)
	}
	set.closing.Close()
}

func (set *subscriptionSet) remove(sub *subscription) {
	set.mu.Lock()
	defer set.mu.Unlock()
	delete(set.names, sub.name)
	if set.active[sub.key] == sub {
		delete(set.active, sub.key)
	}
}

func (set *subscriptionSet) count() int {
	set.mu.Lock()
	defer set.mu.Unlock()
	return len(set.names)
}
