// Package textfile reads text that people write: files in the encodings of common editors (UTF-8 and
// UTF-16, with any line ends, with or without a byte-order mark), and lists in settings.
package textfile

import (
	"bytes"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text of a file in UTF-8, its lines ended by a line feed. A file
// without a byte-order mark is taken as it is.
func Decode(data []byte) []byte {
	if text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data); err == nil {
		data = text
	}
	if bytes.IndexByte(data, '\r') < 0 {
		return data
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
}

// SplitList returns the elements of a list that commas separate, without blanks around them and
// without empty ones.
func SplitList(list string) []string {
	var out []string
	for element := range strings.SplitSeq(list, ",") {
		if element = strings.TrimSpace(element); element != "" {
			out = append(out, element)
		}
	}
	return out
}
