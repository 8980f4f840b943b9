package lua

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"hash"
	"maps"
	"slices"
	"strings"

	gopher "github.com/yuin/gopher-lua"
	"golang.org/x/crypto/blake2b"
	"golang.org/x/crypto/blake2s"
	"golang.org/x/crypto/md4"       //nolint:staticcheck // for hashes that are stored already
	"golang.org/x/crypto/ripemd160" //nolint:staticcheck // for hashes that are stored already

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// hashes are under the names of Erlang's module crypto.
var hashes = map[string]func() hash.Hash{
	"md4": md4.New, "md5": md5.New, "sha": sha1.New, "ripemd160": ripemd160.New,
	"sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
	"sha512_224": sha512.New512_224, "sha512_256": sha512.New512_256,
	"sha3_224": func() hash.Hash { return sha3.New224() }, "sha3_256": func() hash.Hash { return sha3.New256() },
	"sha3_384": func() hash.Hash { return sha3.New384() }, "sha3_512": func() hash.Hash { return sha3.New512() },
	"blake2b": func() hash.Hash { h, _ := blake2b.New512(nil); return h }, // without a key it cannot fail
	"blake2s": func() hash.Hash { h, _ := blake2s.New256(nil); return h },
}

func (st *state) crypto() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{
		"hash": func(L *gopher.LState) int {
			name := value.CheckString(L, 1)
			newHash, ok := hashes[name]
			if !ok {
				names := slices.Sorted(maps.Keys(hashes))
				L.RaiseError("crypto.hash: unknown hash %q; the available hashes are %s", name, strings.Join(names, ", "))
			}
			h := newHash()
			_, _ = h.Write([]byte(value.CheckString(L, 2))) // a hash has no errors
			L.Push(gopher.LString(h.Sum(nil)))
			return 1
		},
	}
}
