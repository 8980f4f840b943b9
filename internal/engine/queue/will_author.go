package queue

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// WillAuthor has what any node needs to authorize a will again when it is due.
type WillAuthor struct {
	User message.User
	// NeedsRule says that an ACL rule allowed the will at CONNECT.
	NeedsRule bool
	// Plugins are the authz_plugins of the listener; empty for all.
	Plugins []string
}

// formatWillAuthor begins an author, which is followed by a will in formatWill.
const formatWillAuthor = 2

const (
	authorNamed     = 0x01
	authorNeedsRule = 0x02
)

func (a *WillAuthor) appendBinary(b []byte) []byte {
	if a == nil {
		return b
	}
	b = fields.AppendNumbers(b, formatWillAuthor, fields.Flag(a.User.Named)*authorNamed|fields.Flag(a.NeedsRule)*authorNeedsRule)
	return fields.AppendStrings(b, a.User.Name, strings.Join(a.Plugins, " "))
}

func readWillAuthor(r *fields.Reader) *WillAuthor {
	flags := r.Number()
	return &WillAuthor{
		User: message.User{Name: r.Text(), Named: flags&authorNamed != 0}, NeedsRule: flags&authorNeedsRule != 0,
		Plugins: strings.Fields(r.Text()),
	}
}
