package sso

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// This file keeps values secret from browsers, and from those who can read the cluster's metadata or a backup.

// Notes are the values that all nodes share. *apikey.Keyring implements it.
type Notes interface {
	ReadNote(name string) (version int64, text string)
	WriteNote(ctx context.Context, n apikey.Note) (isNewest bool, _ error)
}

// noteTimeout lets the survivor of a pair notice that it is alone.
const noteTimeout = 10 * time.Second

// saltNote has a random part of the key. Without it, anybody could use a sealed text to guess a short distributed_cookie.
const saltNote = "salt"

// ensureSalt precedes the first Seal.
func (p *Provider) ensureSalt(ctx context.Context) error {
	if version, _ := p.cfg.Notes.ReadNote(saltNote); version > 0 {
		return nil
	}
	_, err := p.storeNote(ctx, apikey.Note{Name: saltNote, Version: 1, Text: rand.Text()}) // that of a faster node is as good
	return err
}

func (p *Provider) storeNote(ctx context.Context, n apikey.Note) (isNewest bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	return p.cfg.Notes.WriteNote(ctx, n)
}

func (p *Provider) newCipher() cipher.AEAD {
	secret := p.cfg.Secret()
	_, salt := p.cfg.Notes.ReadNote(saltNote)
	key := sha256.Sum256(append(secret[:], salt...))
	block, _ := aes.NewCipher(key[:])              // never fails with a key of this size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // never fails with AES
	return aead
}

// Seal returns a text that only members of the cluster can read or make, and only under the same name.
func (p *Provider) Seal(name string, value any) string {
	plain, _ := json.Marshal(value) // never fails for these types
	return base64.RawURLEncoding.EncodeToString(p.newCipher().Seal(nil, nil, plain, []byte(name)))
}

// Open reverses Seal.
func (p *Provider) Open(name, text string, value any) (isValid bool) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // the cipher refuses what is left of invalid text
	plain, err := p.newCipher().Open(nil, nil, sealed, []byte(name))
	return err == nil && json.Unmarshal(plain, value) == nil
}

func (p *Provider) readNote(name string, value any) (version int64, isValid bool) {
	version, text := p.cfg.Notes.ReadNote(name)
	return version, p.Open(name, text, value)
}

// writeNote fills the Text of n.
func (p *Provider) writeNote(ctx context.Context, n apikey.Note, value any) (isNewest bool, _ error) {
	if err := p.ensureSalt(ctx); err != nil {
		return false, err
	}
	n.Text = p.Seal(n.Name, value)
	return p.storeNote(ctx, n)
}
