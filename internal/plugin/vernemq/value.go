package vernemq

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func text(v any, _ Format) (string, error) {
	s, ok := v.(string)
	if !ok {
		return "", wanted("a string", v)
	}
	return s, nil
}

func flag(v any, _ Format) (bool, error) {
	b, ok := v.(bool)
	if !ok {
		return false, wanted("true or false", v)
	}
	return b, nil
}

// largest is the largest number that a float64 and an int hold exactly.
const largest = min(1<<53, math.MaxInt)

var (
	count       = number[int](0, largest)
	countOrNone = number[int](-1, largest) // -1: no limit
	seconds     = number[uint32](0, math.MaxUint32)
	stepReason  = number[int](0, 255)
)

// number is a whole number; fractions are rounded.
func number[T ~int | ~uint8 | ~uint32 | ~int64](lowest, highest float64) func(any, Format) (T, error) {
	return func(v any, _ Format) (T, error) {
		var f float64
		switch v := v.(type) {
		case float64:
			f = math.Round(v)
		case int64:
			f = float64(v)
		default:
			return 0, wanted("a number", v)
		}
		if !(f >= lowest && f <= highest) { // NaN is neither
			return 0, fmt.Errorf("%v is not between %.0f and %.0f", v, lowest, highest)
		}
		return T(f), nil
	}
}

// duration is a number of units.
func duration(unit time.Duration) func(any, Format) (time.Duration, error) {
	parse := number[int64](0, float64(math.MaxInt64/int64(unit)/2))
	return func(v any, o Format) (time.Duration, error) {
		n, err := parse(v, o)
		return time.Duration(n) * unit, err
	}
}

// word is one of several.
func word(words ...string) func(any, Format) (string, error) {
	return func(v any, o Format) (string, error) {
		s, err := text(v, o)
		if err == nil && !slices.Contains(words, s) {
			err = fmt.Errorf("%.100q is not one of %s", s, strings.Join(words, ", "))
		}
		return s, err
	}
}

var (
	formats   = word("undefined", "utf8", "unspecified")
	handlings = []string{"send_retain", "send_if_new_sub", "dont_send"}
)

func payloadFormat(v any, o Format) (byte, error) {
	s, err := formats(v, o)
	if s == "utf8" {
		return 1, err
	}
	return 0, err
}

func retainHandling(v any, o Format) (byte, error) {
	s, err := word(handlings...)(v, o)
	return byte(max(slices.Index(handlings, s), 0)), err
}

// continues reads whether the client has to go on.
func continues(v any, o Format) (bool, error) {
	switch n, err := stepReason(v, o); {
	case err != nil:
		return false, err
	case n == int(packet.ContinueAuthentication):
		return true, nil
	case n != int(packet.Success):
		return false, fmt.Errorf("expected 0 (authenticated) or 24 (continue authentication), not %d", n)
	}
	return false, nil
}

func raw(v any, o Format) ([]byte, error) {
	s, err := text(v, o)
	return []byte(s), err
}

func encoded(v any, o Format) ([]byte, error) {
	s, err := text(v, o)
	if err != nil || !o.Base64 {
		return []byte(s), err
	}
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil {
		return nil, errors.New("expected base64")
	}
	return b, nil
}

func payload(v any, o Format) ([]byte, error) {
	o.Base64 = o.Base64 && !o.PlainPayload
	return encoded(v, o)
}

// userProperties reads [{key, val}], and the forms of scripts and ACLs: [{name: value}] and {name: value}.
func userProperties(v any, o Format) ([]message.UserProperty, error) {
	list, ok := v.([]any)
	if t, isTable := v.(Table); isTable && (len(t) == 0 || !o.Base64) {
		ok = true
		for _, name := range slices.Sorted(maps.Keys(t)) {
			list = append(list, Table{name: t[name]})
		}
	}
	if !ok {
		return nil, wanted("a list of objects with key and val", v)
	}
	out := make([]message.UserProperty, len(list))
	for i, item := range list {
		t, _ := item.(Table)
		if len(t) == 1 && !o.Base64 {
			name := slices.Collect(maps.Keys(t))[0]
			t = Table{"key": name, "val": t[name]}
		}
		key, err := encoded(t["key"], o)
		if err != nil {
			return nil, fmt.Errorf("[%d].key: %w", i, err)
		}
		val, err := encoded(t["val"], o)
		if err != nil {
			return nil, fmt.Errorf("[%d].val: %w", i, err)
		}
		out[i] = message.UserProperty{Name: string(key), Value: string(val)}
	}
	return out, nil
}

// wanted is the error for a value of another type.
func wanted(what string, v any) error { return fmt.Errorf("expected %s, not %s", what, kind(v)) }

// kind names the type of a value as its author knows it. The value itself may be secret.
func kind(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case string:
		return "a string"
	case bool:
		return "true or false"
	case float64, int64:
		return "a number"
	case []any:
		return "a list"
	case Table:
		return "an object"
	}
	return fmt.Sprintf("%T", v)
}
