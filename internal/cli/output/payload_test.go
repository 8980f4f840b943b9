package output

import (
	"bufio"
	"bytes"
	"strings"
	"testing"
)

func TestPayloadsInPartsAreThoseInOnePiece(t *testing.T) {
	for _, text := range []string{"", "plain", "\xff\x00", strings.Repeat("a", payloadPart-1) + "é\"\x01\u202e<", strings.Repeat("€\\", payloadPart)} {
		var got bytes.Buffer
		w := bufio.NewWriter(&got)
		writePayload(w, []byte(text))
		w.Flush()
		if want, _ := jsonValue([]byte(text)); !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%.40q: got %.80s, want %.80s", text, got.Bytes(), want)
		}
	}
}
