package queue

import (
	"encoding/binary"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// WillAuthor has what any node needs to authorize a will again when it is due.
type WillAuthor struct {
	User message.User
	// NeedsRule says that an ACL rule allowed the will at CONNECT.
	NeedsRule bool
	// Plugins are the authz_plugins of the listener; empty for all.
	Plugins []string
	// IsStored says that the author is part of the stored will, which older versions then cannot read.
	IsStored bool
}

// formatWillAuthor begins an author, which is followed by a will in formatWill.
const formatWillAuthor = 2

const (
	authorNamed     = 0x01
	authorNeedsRule = 0x02
)

func (a *WillAuthor) appendBinary(b []byte) []byte {
	if a == nil || !a.IsStored {
		return b
	}
	var flags byte
	if a.User.Named {
		flags |= authorNamed
	}
	if a.NeedsRule {
		flags |= authorNeedsRule
	}
	b = append(b, formatWillAuthor, flags)
	for _, text := range []string{a.User.Name, strings.Join(a.Plugins, " ")} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

// cutWillAuthor decodes the author at the beginning of a stored will, if there is one. rest is nil if b is truncated.
func cutWillAuthor(b []byte) (a *WillAuthor, rest []byte) {
	if len(b) < 2 || b[0] != formatWillAuthor {
		return nil, b
	}
	var texts [2]string
	rest = b[2:]
	for i := range texts {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return nil, nil
		}
		texts[i], rest = string(rest[n:][:size]), rest[n:][size:]
	}
	return &WillAuthor{
		User: message.User{Name: texts[0], Named: b[1]&authorNamed != 0}, NeedsRule: b[1]&authorNeedsRule != 0,
		Plugins: strings.Fields(texts[1]), IsStored: true,
	}, rest
}
