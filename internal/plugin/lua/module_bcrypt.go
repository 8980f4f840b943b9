package lua

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"

	gopher "github.com/yuin/gopher-lua"
	"golang.org/x/crypto/blowfish" //nolint:staticcheck // bcrypt is made of it

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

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
