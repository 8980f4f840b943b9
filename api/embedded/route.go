package embedded

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// routeState says what happens to the messages of a route.
type routeState uint8

const (
	// awaited: an earlier run has stored the subscription. Its messages wait for Subscribe, and hold up all later ones.
	awaited routeState = iota
	// kept: Subscribe has not come in time. The messages are passed to a session that keeps them.
	kept
	// claimed: the program has called Subscribe. The messages wait until the handler has the older ones from other sessions.
	claimed
	// live: the handler gets the messages.
	live
)

// route is a subscription of the common session. The queue stores the identifiers of the matching routes with each message.
// Its other fields than the first two are guarded by commonSession.mu.
type route struct {
	filter     string
	identifier uint32

	state routeState
	sub   *subscription // nil while the route is awaited or kept
	// isUnsubscribed is set when no new message matches. The route ends when commonSession.handled has reached endsAt.
	isUnsubscribed bool
	endsAt         int
	// drainedOn is the connection during which the other sessions of the route are or were drained.
	drainedOn *commonRun
	// moved has the last messages from the subscription's former session. The common session has some of them too.
	moved recentIDs
}

func (r *route) isEnding() bool { return r.sub != nil && r.sub.isEnding() }

// nameKept returns the name of the session that keeps the messages of the route. doctor shows the filter in it.
func (r *route) nameKept() string {
	const maxFilter = 200
	return fmt.Sprint(message.InlineKept, r.identifier, "/", strings.ToValidUTF8(r.filter[:min(len(r.filter), maxFilter)], ""))
}

const (
	maxIdentifier = 1<<28 - 1 // as in MQTT
	// identifiersPerKey lets the program subscribe again while the former subscriptions of a key still have messages.
	identifiersPerKey = 1024
)

// firstIdentifier begins the identifiers for the routes of a key. They are the same in each run of the program.
func (k subscriptionKey) firstIdentifier() uint32 {
	return 1 + crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %s", k.id, k.filter))%(maxIdentifier-identifiersPerKey)
}

// owns reports whether a route with the filter of a key also has its id.
func (k subscriptionKey) owns(r *route) bool {
	return r.identifier-k.firstIdentifier() < identifiersPerKey
}

// recentIDs remembers at least the last maxRecent ids.
type recentIDs struct{ newer, older map[message.ID]bool }

// maxRecent exceeds the number of messages that a subscription gets during two changes of the metadata.
const maxRecent = 8192

func (r *recentIDs) add(id message.ID) {
	if r.newer == nil || len(r.newer) == maxRecent {
		r.older, r.newer = r.newer, map[message.ID]bool{}
	}
	r.newer[id] = true
}

func (r *recentIDs) has(id message.ID) bool { return !id.IsZero() && (r.newer[id] || r.older[id]) }
