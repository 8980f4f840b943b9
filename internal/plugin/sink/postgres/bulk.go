package postgres

import (
	"encoding/binary"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// allowsBulk reports whether the statement fills a table whose columns have the default types.
func (q *query) allowsBulk() bool {
	defaults := []uint32{pgtype.TextOID, pgtype.TimestamptzOID, pgtype.TextOID, pgtype.Int2OID, pgtype.TextOID, pgtype.ByteaOID}
	return q.bulkSQL != "" && slices.Equal(q.types, defaults)
}

// queueArrays inserts all rows with one statement, which saves the server from starting its executor for each row.
func (q *query) queueArrays(batch *pgconn.Batch, rows []row) {
	arrays, types := make([][]byte, len(q.types)), make([]uint32, len(q.types))
	values := make([][]byte, len(rows))
	for column, oid := range q.types {
		for i, r := range rows {
			values[i] = r.values[column]
		}
		if oid == pgtype.ByteaOID {
			arrays[column], types[column] = encodeArray(values, pgtype.ByteaOID), pgtype.ByteaArrayOID
		} else {
			arrays[column], types[column] = encodeArray(values, pgtype.TextOID), pgtype.TextArrayOID
		}
	}
	batch.ExecParams(q.bulkSQL, arrays, types, []int16{pgtype.BinaryFormatCode}, nil)
}

// encodeArray returns values in the binary format of an array, in which texts and bytes need no escaping. No value may be NULL.
func encodeArray(values [][]byte, elementType uint32) []byte {
	const dimensions, hasNulls, firstIndex = 1, 0, 1
	header := []uint32{dimensions, hasNulls, elementType, uint32(len(values)), firstIndex}
	size := 4 * (len(header) + len(values))
	for _, value := range values {
		size += len(value)
	}
	array := make([]byte, 0, size)
	for _, field := range header {
		array = binary.BigEndian.AppendUint32(array, field)
	}
	for _, value := range values {
		array = append(binary.BigEndian.AppendUint32(array, uint32(len(value))), value...)
	}
	return array
}
