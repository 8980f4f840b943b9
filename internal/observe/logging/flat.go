package logging

import (
	"context"
	"log/slog"
	"slices"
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
