package lua

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// newObfuscator returns the cipher of the module obf. Its key is random and never leaves the process.
func newObfuscator() cipher.AEAD {
	var key [32]byte
	_, _ = rand.Read(key[:])          // it never fails
	block, _ := aes.NewCipher(key[:]) // the size of the key is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// obf hides strings in memory. decrypt returns any value that encrypt has not made unchanged, such as the password that
// a hook gets.
func (st *state) obf() map[string]gopher.LGFunction {
	aead := st.script.engine.obfuscator
	return map[string]gopher.LGFunction{
		"encrypt": func(L *gopher.LState) int {
			text := value.CheckString(L, 1)
			st.Grow(3 * len(text))
			L.Push(gopher.LString(base64.StdEncoding.EncodeToString(aead.Seal(nil, nil, []byte(text), nil))))
			return 1
		},
		"decrypt": func(L *gopher.LState) int {
			L.SetTop(1)
			sealed, err := base64.StdEncoding.DecodeString(gopher.LVAsString(L.Get(1)))
			if err != nil {
				return 1
			}
			if text, err := aead.Open(nil, nil, sealed, nil); err == nil {
				L.Push(gopher.LString(text))
			}
			return 1
		},
	}
}
