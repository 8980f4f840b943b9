package lua

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
)

// json has encode and decode. Both return nil for a value that they cannot convert.
func (st *state) json() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{"encode": st.encodeJSON, "decode": st.decodeJSON}
}

// pushNil makes nil the result of a function.
func pushNil(L *gopher.LState) int {
	L.Push(gopher.LNil)
	return 1
}

func (st *state) encodeJSON(L *gopher.LState) int {
	v, err := st.toGo(L.CheckAny(1))
	if err != nil {
		return pushNil(L)
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if e.Encode(markFloats(v)) != nil {
		return pushNil(L)
	}
	st.Grow(b.Len())
	L.Push(gopher.LString(strings.TrimSuffix(b.String(), "\n")))
	return 1
}

// markFloats gives each float without a fraction the form 5.0, so that it is decoded as a float again.
func markFloats(v any) any {
	switch v := v.(type) {
	case float64:
		if text := strconv.FormatFloat(v, 'f', -1, 64); math.Abs(v) < 1e21 && !strings.Contains(text, ".") {
			return json.Number(text + ".0")
		}
	case []any:
		for i := range v {
			v[i] = markFloats(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = markFloats(v[key])
		}
	}
	return v
}

// jsonNull replaces null, which a table cannot hold, as in VerneMQ.
const jsonNull = gopher.LString("null")

func (st *state) decodeJSON(L *gopher.LState) int {
	text := value.CheckString(L, 1)
	v, err := st.decodeDocument(strings.NewReader(text))
	if _, malformed := errors.AsType[*json.SyntaxError](err); malformed {
		st.Grow(len(`\u0000`) * len(text))
		v, err = st.decodeDocument(bytes.NewReader(standardizeJSON(text)))
	}
	if err != nil {
		return pushNil(L)
	}
	L.Push(v)
	return 1
}

// decodeDocument reads exactly one value.
func (st *state) decodeDocument(r io.Reader) (gopher.LValue, error) {
	d := jsonDecoder{tokens: json.NewDecoder(r), state: st.L, budget: st.Budget()}
	d.tokens.UseNumber()
	v, err := d.decodeValue(0)
	if err != nil {
		return nil, err
	}
	if _, err := d.tokens.Token(); !errors.Is(err, io.EOF) {
		return nil, cmp.Or(err, errJSONRest)
	}
	return v, nil
}

// jsonDecoder builds tables token by token, so that it can stop at the limits of the call.
type jsonDecoder struct {
	tokens *json.Decoder
	state  *gopher.LState
	budget *vm.Budget
}

// Estimates of the memory that decoded values take, in bytes.
const (
	jsonItemBytes   = 64
	jsonTableBytes  = 128
	jsonObjectBytes = 800 // the maps of a table with keys
	jsonKeyBytes    = 128
)

var (
	errJSONDepth = errors.New("JSON is nested too deeply")
	errJSONRest  = errors.New("JSON has more than one value")
)

func (d *jsonDecoder) decodeValue(depth int) (gopher.LValue, error) {
	token, err := d.tokens.Token()
	if err == nil {
		err = d.budget.Spend(jsonItemBytes)
	}
	if err != nil {
		return nil, err
	}
	switch t := token.(type) {
	case string:
		return gopher.LString(t), d.budget.Spend(len(t))
	case json.Number:
		n, _ := value.ParseNumber(t.String()) // each number of JSON is one of Lua
		if !n.IsInt && !strings.ContainsAny(t.String(), ".eE") {
			d.state.RaiseError("json.decode: the integer %.40s does not fit in 64 bits", t.String())
		}
		return n.Value(), nil
	case bool:
		return gopher.LBool(t), nil
	case json.Delim:
		return d.decodeTable(t == '{', depth+1)
	}
	return jsonNull, nil
}

// decodeTable reads an object or an array after its opening bracket.
func (d *jsonDecoder) decodeTable(isObject bool, depth int) (gopher.LValue, error) {
	if depth > value.MaxNesting {
		return nil, errJSONDepth
	}
	// Without a capacity, a table takes room for 32 entries at its first one.
	items, keys, decodeEntry := 1, 0, d.decodeItem
	if isObject && d.tokens.More() {
		items, keys, decodeEntry = 0, 1, d.decodeMember
	}
	t := d.state.CreateTable(items, keys)
	err := d.budget.Spend(jsonTableBytes + keys*jsonObjectBytes)
	for err == nil && d.tokens.More() {
		err = decodeEntry(t, depth)
	}
	if err == nil {
		_, err = d.tokens.Token()
	}
	return t, err
}

func (d *jsonDecoder) decodeItem(t *gopher.LTable, depth int) error {
	v, err := d.decodeValue(depth)
	if err == nil {
		t.Append(v)
	}
	return err
}

func (d *jsonDecoder) decodeMember(t *gopher.LTable, depth int) error {
	token, err := d.tokens.Token()
	if err != nil {
		return err
	}
	key, _ := token.(string) // Token refuses other keys
	v, err := d.decodeValue(depth)
	if err != nil {
		return err
	}
	t.RawSetString(key, v)
	return d.budget.Spend(jsonKeyBytes + len(key))
}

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
