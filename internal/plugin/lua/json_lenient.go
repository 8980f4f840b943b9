package lua

import (
	"bytes"
	"fmt"
	"strings"
)

// standardizeJSON rewrites the deviations from JSON that VerneMQ accepts, and that ACLs written by hand therefore have:
// comments, trailing commas, strings in single quotes, unknown escapes, and control characters in strings.
func standardizeJSON(text string) []byte {
	out := make([]byte, 0, len(text))
	for text != "" {
		switch c := text[0]; {
		case c == '"' || c == '\'':
			out, text = appendJSONString(out, text[1:], c)
		case strings.HasPrefix(text, "//"):
			_, text, _ = strings.Cut(text, "\n")
			out = append(out, ' ')
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
			out = append(out, ' ')
		case c == ']' || c == '}':
			out, text = append(bytes.TrimSuffix(bytes.TrimRight(out, " \t\r\n"), []byte(",")), c), text[1:]
		default:
			out, text = append(out, c), text[1:]
		}
	}
	return out
}

// appendJSONString appends the string at the start of text, which ends at quote, and returns the text after it.
func appendJSONString(out []byte, text string, quote byte) (_ []byte, rest string) {
	out = append(out, '"')
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == quote:
			return append(out, '"'), text[i+1:]
		case c == '\\' && i+1 < len(text) && strings.IndexByte(`"\/bfnrtu`, text[i+1]) >= 0:
			i++
			out = append(out, c, text[i])
		case c == '\\' && i+1 < len(text) && text[i+1] == quote:
			i++
			out = append(out, quote)
		case c == '\\' || c == '"' || c < ' ':
			out = fmt.Appendf(out, `\u%04x`, c)
		default:
			out = append(out, c)
		}
	}
	return out, ""
}
