package rest

import (
	"bytes"

	"google.golang.org/protobuf/proto"
)

// Marshal returns the JSON that the REST API sends for a message.
func Marshal(m proto.Message) ([]byte, error) {
	var b bytes.Buffer
	e := newEncoder(&b)
	e.writeMessage(m.ProtoReflect())
	err := e.flush()
	return b.Bytes(), err
}
