package postgres

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// source is the part of a job that a placeholder stands for.
type source uint8

const (
	fromID source = iota + 1
	fromTime
	fromMilliseconds
	fromTopic
	fromQoS
	fromClientID
	fromUsername
	fromPeerHost
	fromRetain
	fromPayload
	fromField
)

// parameter is the meaning of a placeholder.
type parameter struct {
	source      source
	path        jsonfield.Path
	placeholder string
	token       int // the index in statement.tokens
}

// isData reports whether the publisher chooses the value, which can therefore be any number.
func (p parameter) isData() bool { return p.source == fromField || p.source == fromPayload }

// parsePlaceholder accepts the names of EMQX, and those of the columns of the default table.
func parsePlaceholder(placeholder string) (parameter, error) {
	sources := map[string]source{
		"id": fromID, "received_at": fromTime, "timestamp": fromMilliseconds, "publish_received_at": fromMilliseconds,
		"topic": fromTopic, "qos": fromQoS, "clientid": fromClientID, "client_id": fromClientID, "payload": fromPayload,
		"username": fromUsername, "peerhost": fromPeerHost, "flags.retain": fromRetain,
	}
	name := strings.TrimSpace(placeholder[len("${") : len(placeholder)-len("}")])
	if source, ok := sources[name]; ok {
		return parameter{source: source}, nil
	}
	path := jsonfield.ParsePlaceholder(placeholder)
	if path == nil {
		return parameter{}, fmt.Errorf("has the unknown placeholder %s; use ${id}, ${received_at}, ${timestamp}, ${topic}, ${qos}, ${clientid}, "+
			"${username}, ${peerhost}, ${flags.retain}, ${payload}, or a field such as "+
			`${payload.room.temperature}, ${payload.values.0} or ${payload."air pressure"}`, placeholder)
	}
	return parameter{source: fromField, path: path}, nil
}

// query is a statement with the types that the server expects. Each slice has one element for each parameter.
type query struct {
	*statement
	types     []uint32
	baseTypes []baseType
	formats   []int16
}

func (q *query) addParameter(p parameter, oid uint32, base baseType) {
	if p.source == fromMilliseconds && oid == pgtype.Int4OID { // the server infers this from ${timestamp}/1000, but the value is too large
		oid = pgtype.Int8OID
	}
	format := int16(pgtype.TextFormatCode)
	if base.oid == pgtype.ByteaOID { // in the text format, a backslash would begin an escape sequence
		format = pgtype.BinaryFormatCode
	}
	q.types = append(q.types, oid)
	q.baseTypes = append(q.baseTypes, base)
	q.formats = append(q.formats, format)
}

// encodeValues returns the parameters for a job. A nil value is NULL. The server converts each value to its type.
func (q *query) encodeValues(job *sink.Job) ([][]byte, error) {
	values := make([][]byte, len(q.parameters))
	var fields *jsonfield.Document
	for i, p := range q.parameters {
		if p.source != fromField {
			values[i] = encodeValue(job, p.source, q.baseTypes[i])
			continue
		}
		if fields == nil {
			var err error
			if fields, err = parseDocument(job.Payload); err != nil {
				return nil, err
			}
		}
		values[i] = encodeField(fields.Find(p.path), q.baseTypes[i])
	}
	return values, nil
}

var errNoDocument = errors.New("the statement uses fields of the payload, but the payload is not a JSON object or array")

func parseDocument(payload []byte) (*jsonfield.Document, error) {
	d, err := jsonfield.Parse(payload)
	switch {
	case errors.Is(err, jsonfield.ErrPlain):
		return nil, fmt.Errorf("%w; to leave out such topics, set skip", errNoDocument)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errNoDocument, err)
	}
	return d, nil
}

func encodeValue(job *sink.Job, from source, base baseType) []byte {
	switch {
	case from == fromID:
		return []byte(job.ID)
	case from == fromTime, from == fromMilliseconds && isTime(base.oid):
		return formatTime(job.ReceivedAt)
	case from == fromMilliseconds:
		return strconv.AppendInt(nil, job.ReceivedAt.UnixMilli(), 10)
	case from == fromTopic:
		return []byte(job.Topic)
	case from == fromQoS:
		return []byte{'0' + job.QoS}
	case from == fromClientID:
		return []byte(job.ClientID)
	case from == fromUsername && job.Sender.Username != "":
		return []byte(job.Sender.Username)
	case from == fromPeerHost && job.Sender.Address.IsValid():
		return job.Sender.Address.Unmap().WithZone("").AppendTo(nil)
	case from == fromUsername, from == fromPeerHost:
		return nil
	case from == fromRetain:
		return strconv.AppendBool(nil, job.Retain)
	case job.Payload == nil:
		return []byte{}
	}
	return convertText(job.Payload, base)
}
