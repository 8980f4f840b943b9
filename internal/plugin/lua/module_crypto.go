package lua

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"

	gopher "github.com/yuin/gopher-lua"
	"golang.org/x/crypto/blake2b"
	"golang.org/x/crypto/blake2s"
	"golang.org/x/crypto/blowfish"  //nolint:staticcheck // bcrypt is made of it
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

func (st *state) bcrypt() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{
		"gen_salt": func(L *gopher.LState) int {
			var salt [saltSize]byte
			_, _ = rand.Read(salt[:]) // it never fails
			L.Push(gopher.LString(fmt.Sprintf("$2a$%02d$%s", st.script.engine.config.Load().BcryptCost, bcryptBase64.EncodeToString(salt[:]))))
			return 1
		},
		"hashpw": func(L *gopher.LState) int {
			password, salt := value.CheckString(L, 1), value.CheckString(L, 2)
			var hash string
			var err error
			st.Wait(func() { hash, err = hashPassword(L.Context().Err, password, salt) })
			if err != nil {
				L.RaiseError("bcrypt.hashpw: %s", err.Error())
			}
			L.Push(gopher.LString(hash))
			return 1
		},
	}
}

// bcryptBase64 is the alphabet of bcrypt.
var bcryptBase64 = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").WithPadding(base64.NoPadding)

const (
	saltSize   = 16
	saltText   = 22 // characters of it
	maxKey     = 72 // bytes of a password that count
	prefixSize = len("$2a$12$")
)

var errSalt = errors.New("expected a salt from bcrypt.gen_salt, or a hash such as $2a$12$…")

// hashPassword makes a hash with the salt of another one, which x/crypto/bcrypt does not.
// It ends early when stop returns an error.
func hashPassword(stop func() error, password, salt string) (string, error) {
	if len(salt) < prefixSize+saltText || salt[0] != '$' || salt[1] != '2' || salt[3] != '$' || salt[6] != '$' {
		return "", errSalt
	}
	cost, err := strconv.Atoi(salt[4:6])
	if err != nil || cost < 4 || cost > 31 {
		return "", errSalt
	}
	salt = salt[:prefixSize+saltText]
	seed, err := bcryptBase64.DecodeString(salt[prefixSize:])
	if err != nil {
		return "", errSalt
	}
	key := append([]byte(password), 0) // C's strings end so
	key = key[:min(len(key), maxKey)]
	c, err := blowfish.NewSaltedCipher(key, seed)
	if err != nil {
		return "", err
	}
	for i := range uint64(1) << cost {
		blowfish.ExpandKey(key, c)
		blowfish.ExpandKey(seed, c)
		if i%64 == 0 && stop() != nil {
			return "", stop()
		}
	}
	text := []byte("OrpheanBeholderScryDoubt")
	for i := 0; i < len(text); i += blowfish.BlockSize {
		for range 64 {
			c.Encrypt(text[i:], text[i:])
		}
	}
	return salt + bcryptBase64.EncodeToString(text[:len(text)-1]), nil
}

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
