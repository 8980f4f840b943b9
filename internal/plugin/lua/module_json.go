package lua

import (
	"encoding/json"
	"errors"
	"io"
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
	if e.Encode(v) != nil {
		return pushNil(L)
	}
	st.Grow(b.Len())
	L.Push(gopher.LString(strings.TrimSuffix(b.String(), "\n")))
	return 1
}

// jsonNull replaces null, which a table cannot hold, as in VerneMQ.
const jsonNull = gopher.LString("null")

func (st *state) decodeJSON(L *gopher.LState) int {
	d := jsonDecoder{tokens: json.NewDecoder(strings.NewReader(value.CheckString(L, 1))), state: L, budget: st.Budget()}
	v, err := d.decodeValue(0)
	if err != nil {
		return pushNil(L)
	}
	if _, err := d.tokens.Token(); !errors.Is(err, io.EOF) {
		return pushNil(L)
	}
	L.Push(v)
	return 1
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

var errJSONDepth = errors.New("JSON is nested too deeply")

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
	case float64:
		return gopher.LNumber(t), nil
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
