package listener

import (
	"io"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// This file keeps TLS records short for devices with small buffers. crypto/tls ignores their request, but never
// puts two writes into one record.

const (
	extensionMaxFragmentLength = 1  // RFC 6066 §4
	extensionRecordSizeLimit   = 28 // RFC 8449 §4

	minRecord = 64       // the lowest valid record_size_limit
	maxRecord = 16 << 10 // the limit of TLS itself
)

// parseRecordLimit returns how many bytes of data a client accepts in one record, or 0 if it asks for no limit.
// records are the first bytes of the connection, and contain ClientHello.
func parseRecordLimit(records []byte) int {
	limit := maxRecord
	var kind uint16
	var value cryptobyte.String
	for list := findExtensions(records); list.ReadUint16(&kind) && list.ReadUint16LengthPrefixed(&value); {
		var exponent uint8
		var size uint16
		switch {
		case kind == extensionMaxFragmentLength && value.ReadUint8(&exponent) && exponent >= 1 && exponent <= 4:
			limit = min(limit, 256<<exponent)
		case kind == extensionRecordSizeLimit && value.ReadUint16(&size) && size >= minRecord && size < maxRecord:
			limit = min(limit, int(size)-1) // in TLS 1.3 the size includes the content type
		}
	}
	if limit == maxRecord {
		return 0
	}
	return limit
}

// findExtensions returns the extensions of a ClientHello, which may span several records (RFC 8446 §4.1.2 and §5.1).
func findExtensions(records cryptobyte.String) cryptobyte.String {
	const recordTypeAndVersion, messageType, versionAndRandom = 3, 1, 34
	var messages, fragment, hello, sessionID, suites, compression, extensions cryptobyte.String
	for records.Skip(recordTypeAndVersion) && records.ReadUint16LengthPrefixed(&fragment) {
		messages = append(messages, fragment...)
	}
	if messages.Skip(messageType) && messages.ReadUint24LengthPrefixed(&hello) && hello.Skip(versionAndRandom) &&
		hello.ReadUint8LengthPrefixed(&sessionID) && hello.ReadUint16LengthPrefixed(&suites) &&
		hello.ReadUint8LengthPrefixed(&compression) && hello.ReadUint16LengthPrefixed(&extensions) {
		return extensions
	}
	return nil
}

// recordWriter writes to a TLS connection in parts of at most limit bytes; 0 is no limit.
type recordWriter struct {
	to    io.Writer
	limit int
}

// Write implements io.Writer.
func (w recordWriter) Write(b []byte) (written int, err error) {
	if w.limit == 0 {
		return w.to.Write(b)
	}
	for part := range slices.Chunk(b, w.limit) {
		n, err := w.to.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
