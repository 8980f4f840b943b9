package session

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Events of the client log, which are also the texts of its log lines.
const (
	clientConnected    = "client connected"
	clientDisconnected = "client disconnected"
	clientRefused      = "client refused"
	clientClosed       = "client disconnected by the broker"
	publishDenied      = "publish denied"
	subscribeDenied    = "subscribe denied"
	messagesDropped    = "messages dropped"
	clientSlowed       = "client slowed down"
)

// eventTypes are the types of the incidents in the event list.
var eventTypes = map[string]event.Type{
	clientConnected: event.ClientConnected, clientDisconnected: event.ClientDisconnected, clientClosed: event.ClientDisconnected,
	clientRefused: event.ClientRefused, clientSlowed: event.ClientSlowed, messagesDropped: event.MessagesDropped,
	publishDenied: event.PublishDenied, subscribeDenied: event.SubscribeDenied,
}

const (
	// clientLogPeriod is the time in which repeated lines are counted instead of logged.
	clientLogPeriod = time.Minute
	// maxRepeats limits the lines of a client about the same event and reason in a period, which
	// may differ in their topic.
	maxRepeats = 8
	// maxLogged limits texts from the client, in bytes.
	maxLogged = 256
)

// incident is an event of one client, for the log and the event list.
type incident struct {
	event string
	level slog.Level
	// routine incidents are logged only with log.clients.connections.
	routine bool
	// isUnlogged: see Traits.IsUnlogged.
	isUnlogged bool
	// isOfStranger: the connection has ended without a CONNECT.
	isOfStranger bool
	id           message.SessionID
	user         string
	peer         netip.AddrPort
	// takeover: the session was taken over by another connection.
	takeover bool
	reason   string    // empty only for clientConnected
	detail   slog.Attr // for example the topic; may be empty
}

// incidentKey is equal for incidents that repeat each other.
type incidentKey struct {
	id            message.SessionID
	address       netip.Addr // only for clients without a known id
	event, reason string
}

// loggedLines are the lines about one incident in this period.
type loggedLines struct {
	count      int
	details    []string  // of the lines; nil for routine incidents
	omitted    int       // number of repetitions that were not logged
	repetition *incident // the first one of these
}

// clientLog logs why clients were refused, disconnected or denied something. All lines have the same
// keys, so that a search for the client id finds them. Repetitions are counted, and the count is
// logged at the end of the period. log.clients.limit limits the lines of all clients together.
type clientLog struct {
	log      *slog.Logger
	events   *event.Log
	settings func() *Settings
	omitted  *metrics.Counter

	seed     maphash.Seed
	troubles troubles

	mu    sync.Mutex              // guards the fields below
	lines map[uint64]*loggedLines // by the hash of the incident's key: there may be one for each client
	// count has the lines of this period, excess those beyond the limit. Index 1 is for routine
	// lines, which must not displace the others.
	count, excess [2]int
	timer         *time.Timer // ends the period; nil until the first line
}

func newClientLog(log *slog.Logger, events *event.Log, settings func() *Settings, r *metrics.Registry) *clientLog {
	return &clientLog{
		log: log, events: events, settings: settings, seed: maphash.MakeSeed(), lines: map[uint64]*loggedLines{},
		omitted: r.Counter("client_log_omitted", "Log lines about clients that were suppressed, either because the same line was "+
			"repeated within a minute or because log.clients.limit was reached."),
	}
}

// write adds an incident to the events, and logs it unless it is a repetition or exceeds the limit.
func (cl *clientLog) write(i incident) {
	if i.isUnlogged {
		return
	}
	id := i.id
	s := cl.settings()
	logged := cl.log.Enabled(context.Background(), i.level) && (!i.routine || s.LogConnections)
	i.id.ClientID = shorten(i.id.ClientID)
	i.user = shorten(i.user)
	i.reason = shorten(i.reason)
	if i.detail.Value.Kind() == slog.KindString {
		i.detail.Value = slog.StringValue(shorten(i.detail.Value.String()))
	}
	if i.event == clientRefused { // the id of a refused client was not checked and may be as long as a packet
		id = i.id
	}
	isDenial := i.event == publishDenied || i.event == subscribeDenied // possible with each packet, so an event only if countLine accepts it
	isCounted := (logged || isDenial) && cl.countLine(&i, s.LogClientsLimit)
	if isCounted || !isDenial {
		cl.addEvent(id, &i)
	}
	if isCounted && logged {
		cl.log.LogAttrs(context.Background(), i.level, i.event, i.attrs()...)
	}
}

// addEvent adds an incident to the events.
func (cl *clientLog) addEvent(id message.SessionID, i *incident) {
	e := event.Event{Type: eventTypes[i.event], Client: id, User: i.user, Peer: i.peer, Reason: i.reason}
	if i.takeover && e.Type == event.ClientDisconnected {
		e.Type = event.SessionTakenOver
	}
	if i.event == publishDenied || i.event == subscribeDenied {
		e.Topic = i.detail.Value.String()
	}
	if i.isOfStranger {
		cl.events.AddFailure(e)
		return
	}
	cl.events.Add(e)
}

// countLine reports whether to log an incident. It counts the incident as logged or as omitted.
func (cl *clientLog) countLine(i *incident, limit int) bool {
	class := 0
	if i.routine {
		class = 1
	}
	detail := i.detail.Value.String()
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.timer == nil {
		cl.timer = time.AfterFunc(clientLogPeriod, cl.flush)
	}
	key := cl.hash(i)
	w := cl.lines[key]
	switch {
	case w != nil && w.isRepeatedBy(i, detail):
		cl.omit(w, i)
		return false
	case limit > 0 && cl.count[class] >= limit:
		cl.excess[class]++
		cl.omitted.Inc()
		return false
	case w == nil:
		w = &loggedLines{}
		cl.lines[key] = w
	}
	w.count++
	if !i.routine {
		w.details = append(w.details, detail)
	}
	cl.count[class]++
	return true
}

// countRepeat reports whether an incident was already logged in this period, and then counts the
// repetition. It is a quick test for incidents that may come with each message.
func (cl *clientLog) countRepeat(i *incident) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	w := cl.lines[cl.hash(i)]
	if w == nil {
		return false
	}
	cl.omit(w, i)
	return true
}

// omit counts a repetition that is not logged. The caller has locked cl.mu.
func (cl *clientLog) omit(w *loggedLines, i *incident) {
	w.omitted++
	cl.omitted.Inc()
	if w.repetition == nil {
		w.repetition = new(*i)
	}
}

// isRepeatedBy reports whether an incident adds nothing to the lines that were logged in this period.
func (w *loggedLines) isRepeatedBy(i *incident, detail string) bool {
	return w.count >= maxRepeats || !i.routine && slices.Contains(w.details, detail)
}

// flush ends the period and logs the number of omitted lines.
func (cl *clientLog) flush() {
	cl.mu.Lock()
	lines, excess := cl.lines, cl.excess
	if cl.timer != nil {
		cl.timer.Stop()
	}
	cl.timer = nil
	cl.lines = map[uint64]*loggedLines{}
	cl.count, cl.excess = [2]int{}, [2]int{}
	cl.mu.Unlock()
	for _, w := range lines {
		if i := w.repetition; i != nil {
			i.detail = slog.Int("left_out", w.omitted)
			cl.log.LogAttrs(context.Background(), i.level, i.event, i.attrs()...)
		}
	}
	if n := excess[0] + excess[1]; n > 0 {
		cl.log.Warn("log lines about clients were suppressed because their number exceeded log.clients.limit in one minute", "left_out", n)
	}
}

func (cl *clientLog) hash(i *incident) uint64 {
	k := incidentKey{id: i.id, event: i.event, reason: i.reason}
	if i.id.ClientID == "" {
		k.address = i.peer.Addr()
	}
	return maphash.Comparable(cl.seed, k)
}

func (i *incident) attrs() []slog.Attr {
	a := make([]slog.Attr, 0, 6)
	a = append(a, slog.String("client_id", i.id.ClientID))
	if i.id.Mountpoint != "" {
		a = append(a, slog.String("mountpoint", i.id.Mountpoint))
	}
	a = append(a, slog.String("user", i.user), slog.String("address", peerName(i.peer)))
	if i.reason != "" {
		a = append(a, slog.String("reason", i.reason))
	}
	if i.detail.Key != "" {
		a = append(a, i.detail)
	}
	return a
}

// shorten truncates a text to maxLogged bytes.
func shorten(s string) string {
	if len(s) <= maxLogged {
		return s
	}
	return strings.ToValidUTF8(s[:maxLogged], "") + "…"
}

// The Manager remembers the clients that an operator should look at. They have often left again, and the events soon lose them.

// TroubleKind says what is wrong with a client.
type TroubleKind byte

// The kinds.
const (
	// FellBehind: its clean session was ended because it did not keep up.
	FellBehind TroubleKind = iota
	// Loops: it is disconnected again and again for a packet that resending cannot cure.
	Loops
	// Blocks: its queue is full, so publishers wait or are refused.
	Blocks
	troubleKinds
)

// Trouble is a recent problem of one client.
type Trouble struct {
	Kind    TroubleKind
	Session message.SessionID
	Cause   string // of the last time; empty for FellBehind
	Count   int
	Last    time.Time
}

const (
	// maxTroubles is the number of clients that are kept for each kind.
	maxTroubles = 100
	// minLoops is the number of refusals from which a client loops.
	minLoops = 3
)

// retention is the time for which a trouble is reported after it has last occurred. Client libraries reconnect within two minutes.
func (k TroubleKind) retention() time.Duration {
	return [troubleKinds]time.Duration{FellBehind: 15 * time.Minute, Loops: 3 * time.Minute, Blocks: time.Minute}[k]
}

type troubles struct {
	mu     sync.Mutex
	byKind [troubleKinds][]Trouble
}

func (t *troubles) add(latest Trouble) {
	latest.Cause = shorten(latest.Cause)
	latest.Count, latest.Last = 1, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.dropOld(latest.Kind)
	if i := slices.IndexFunc(list, func(o Trouble) bool { return o.Session == latest.Session }); i >= 0 {
		latest.Count += list[i].Count
		list[i] = latest
	} else if len(list) < maxTroubles { // those that came first stay, so a fleet of looping devices still reaches minLoops
		t.byKind[latest.Kind] = append(list, latest)
	}
}

func (t *troubles) addFull(full *FullError) {
	if full.Session.ClientID != "" && !full.IsBehind {
		t.add(Trouble{Kind: Blocks, Session: full.Session, Cause: full.Explain()})
	}
}

// dropOld returns the list of a kind. The caller has locked t.mu.
func (t *troubles) dropOld(k TroubleKind) []Trouble {
	oldest := time.Now().Add(-k.retention())
	t.byKind[k] = slices.DeleteFunc(t.byKind[k], func(o Trouble) bool { return o.Last.Before(oldest) })
	return t.byKind[k]
}

// Troubles returns the recent problems of clients, the most frequent first.
func (m *Manager) Troubles() (list []Trouble) {
	t := &m.clientLog.troubles
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range troubleKinds {
		list = append(list, t.dropOld(k)...)
	}
	slices.SortStableFunc(list, func(a, b Trouble) int { return cmp.Compare(b.Count, a.Count) })
	return slices.DeleteFunc(list, func(o Trouble) bool { return o.Kind == Loops && o.Count < minLoops })
}
