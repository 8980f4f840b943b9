package rest

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// encoder writes messages as JSON without holding them in memory. It uses the names of the .proto files.
// Unlike protojson it writes numbers as numbers, and also writes fields that are 0 or empty.
type encoder struct {
	w   *bufio.Writer
	err error // the first one
}

func newEncoder(w io.Writer) *encoder { return &encoder{w: bufio.NewWriterSize(w, 32<<10)} }

// flush writes the buffer and returns the first error.
func (e *encoder) flush() error { return cmp.Or(e.err, e.w.Flush()) }

func (e *encoder) writeText(s string) {
	_, err := e.w.WriteString(s)
	e.err = cmp.Or(e.err, err)
}

func (e *encoder) writeEncoded(b []byte, err error) {
	if err == nil {
		_, err = e.w.Write(b)
	}
	e.err = cmp.Or(e.err, err)
}

func (e *encoder) writeMessage(m protoreflect.Message) {
	if m.Descriptor().ParentFile().Package() == "google.protobuf" { // times
		e.writeEncoded(protojson.Marshal(m.Interface()))
		return
	}
	e.writeText("{")
	e.writeFields(m, 0)
	e.writeText("}")
}

// writeFields writes the fields of a message from an index on. The caller has written those before it.
func (e *encoder) writeFields(m protoreflect.Message, from int) {
	fields := m.Descriptor().Fields()
	needsComma := from > 0
	for i := from; i < fields.Len(); i++ {
		fd := fields.Get(i)
		if fd.HasPresence() && !m.Has(fd) {
			continue
		}
		e.writeComma(needsComma)
		needsComma = true
		e.writeName(fd)
		switch v := m.Get(fd); {
		case fd.IsMap():
			e.writeMap(fd, v.Map())
		case fd.IsList():
			e.writeText("[")
			e.writeItems(fd, v.List(), false)
			e.writeText("]")
		default:
			e.writeValue(fd, v)
		}
	}
}

func (e *encoder) writeName(fd protoreflect.FieldDescriptor) {
	e.writeText(`"` + string(fd.Name()) + `":`)
}

func (e *encoder) writeComma(isNeeded bool) {
	if isNeeded {
		e.writeText(",")
	}
}

// writeItems writes the items of a list, which may continue one that has some.
func (e *encoder) writeItems(fd protoreflect.FieldDescriptor, list protoreflect.List, continues bool) {
	for i := 0; i < list.Len() && e.err == nil; i++ {
		e.writeComma(continues || i > 0)
		e.writeValue(fd, list.Get(i))
	}
}

func (e *encoder) writeMap(fd protoreflect.FieldDescriptor, m protoreflect.Map) {
	var keys []protoreflect.MapKey
	m.Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, k)
		return true
	})
	slices.SortFunc(keys, func(x, y protoreflect.MapKey) int { return strings.Compare(x.String(), y.String()) })
	e.writeText("{")
	for i, k := range keys {
		e.writeComma(i > 0)
		e.writeEncoded(json.Marshal(k.String()))
		e.writeText(":")
		e.writeValue(fd.MapValue(), m.Get(k))
	}
	e.writeText("}")
}

func (e *encoder) writeValue(fd protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch {
	case fd.Message() != nil:
		e.writeMessage(v.Message())
	case fd.Kind() == protoreflect.BytesKind:
		e.writeBase64(v.Bytes())
	case fd.Enum() == nil:
		e.writeEncoded(json.Marshal(v.Interface()))
	case fd.Enum().Values().ByNumber(v.Enum()) == nil: // of a newer member
		e.writeEncoded(json.Marshal(int32(v.Enum())))
	default:
		e.writeText(`"` + string(fd.Enum().Values().ByNumber(v.Enum()).Name()) + `"`)
	}
}

func (e *encoder) writeBase64(b []byte) {
	e.writeText(`"`)
	w := base64.NewEncoder(base64.StdEncoding, e.w)
	_, err := w.Write(b)
	e.err = cmp.Or(e.err, err, w.Close())
	e.writeText(`"`)
}

// Marshal returns the JSON that the REST API sends for a message.
func Marshal(m proto.Message) ([]byte, error) {
	var b bytes.Buffer
	e := newEncoder(&b)
	e.writeMessage(m.ProtoReflect())
	err := e.flush()
	return b.Bytes(), err
}
