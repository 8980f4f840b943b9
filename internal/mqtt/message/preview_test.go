package message

import (
	"bytes"
	"testing"
)

func TestDecodePreview(t *testing.T) {
	for name, m := range samples() {
		record := m.AppendBinary(nil)
		want := *m
		want.Properties, want.Payload = nil, m.Payload[:min(len(m.Payload), 2)]
		got, size, err := DecodePreview(record, 2)
		if err != nil || size != len(m.Payload) || !bytes.Equal(got.AppendBinary(nil), want.AppendBinary(nil)) {
			t.Errorf("%s: got %+v with a payload of %d bytes, error %v", name, got, size, err)
		}
		for n := range record {
			if _, _, err := DecodePreview(record[:n], 2); err == nil {
				t.Errorf("%s: the first %d of %d bytes were accepted", name, n, len(record))
			}
		}
	}
}
