package logging

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// flatHandler gives a JSON line each key once, and makes each value a string. Collectors reject a line that repeats a key or
// changes its type, and neither the parts of the broker nor its libraries know which keys the others use.
type flatHandler struct {
	slog.Handler

	attrs  []slog.Attr
	prefix string // the open groups, each followed by a dot
}

func (h flatHandler) WithGroup(name string) slog.Handler {
	h.prefix += name + "."
	return h
}

func (h flatHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Clone(h.attrs)
	for _, a := range attrs {
		h.attrs = putFlat(h.attrs, h.prefix, a)
	}
	return h
}

func (h flatHandler) Handle(ctx context.Context, r slog.Record) error {
	attrs := append(make([]slog.Attr, 0, len(h.attrs)+r.NumAttrs()), h.attrs...)
	for a := range r.Attrs {
		attrs = putFlat(attrs, h.prefix, a)
	}
	flat := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	flat.AddAttrs(attrs...)
	return h.Handler.Handle(ctx, flat)
}

// putFlat adds an attribute, or the members of a group. The later of two equal keys wins, because it is the more specific one.
func putFlat(attrs []slog.Attr, prefix string, a slog.Attr) []slog.Attr {
	key, v := prefix+a.Key, a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			prefix = key + "."
		}
		for _, member := range v.Group() {
			attrs = putFlat(attrs, prefix, member)
		}
		return attrs
	}
	switch key {
	case "":
		return attrs
	case slog.TimeKey, slog.LevelKey, slog.MessageKey:
		key = "detail." + key
	}
	text := v.String()
	if v.Kind() == slog.KindTime {
		text = v.Time().Format(time.RFC3339Nano)
	}
	return append(slices.DeleteFunc(attrs, func(earlier slog.Attr) bool { return earlier.Key == key }), slog.String(key, text))
}

// The log gets the first few warnings of one text, then one per limitPeriod.
const (
	limitAfter  = 5
	limitPeriod = time.Minute
)

// repeatLimiter is a handler that limits how often warnings and errors of one text are written.
type repeatLimiter struct {
	slog.Handler
	state *limiterState
}

type limiterState struct {
	mu       sync.Mutex
	messages map[string]messageCount // by text
}

// messageCount counts one text: the messages written since limitPeriod passed without any, and
// those suppressed since the last one.
type messageCount struct {
	count, suppressed int
	at                time.Time
}

// LimitRepeated returns a handler that writes only some of the warnings and errors that are repeated. It is for
// libraries with few different texts: Raft repeats its warnings several times a second while a member is
// unreachable, which can be for days.
func LimitRepeated(h slog.Handler) slog.Handler {
	return &repeatLimiter{h, &limiterState{messages: map[string]messageCount{}}}
}

// Handle implements slog.Handler.
func (q *repeatLimiter) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return q.Handler.Handle(ctx, r)
	}
	left, ok := q.state.allowMessage(r.Message)
	if !ok {
		return nil
	}
	if left > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("suppressed", left))
	}
	return q.Handler.Handle(ctx, r)
}

// allowMessage reports whether a message is written, and how many of the same text were suppressed
// before it.
func (s *limiterState) allowMessage(text string) (left int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	said := s.messages[text]
	defer func() { s.messages[text] = said }()
	since := now.Sub(said.at)
	switch {
	case since >= limitPeriod && said.suppressed == 0:
		said.count = 1 // the messages had stopped
	case since < limitPeriod && said.count >= limitAfter:
		said.suppressed++
		return 0, false
	default:
		said.count++
	}
	left, said.suppressed, said.at = said.suppressed, 0, now
	return left, true
}

// WithAttrs implements slog.Handler.
func (q *repeatLimiter) WithAttrs(a []slog.Attr) slog.Handler {
	return &repeatLimiter{q.Handler.WithAttrs(a), q.state}
}

// WithGroup implements slog.Handler.
func (q *repeatLimiter) WithGroup(name string) slog.Handler {
	return &repeatLimiter{q.Handler.WithGroup(name), q.state}
}
