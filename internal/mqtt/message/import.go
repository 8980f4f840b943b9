package message

// Import is the result of importing an object from another broker.
type Import byte

// The outcomes of an import.
const (
	ImportCreated   Import = iota + 1
	ImportUpdated          // a former import had stored another state
	ImportUnchanged        // it was here just so
	ImportKept             // clients here have their own, which stays
)

// importer is the publisher of imported messages, and the user of sessions that were
// imported and to which no client has connected.
const importer = "$import"

// ImportUser owns the subscriptions of an imported session. No client has a user without a name of
// this kind, so the plugins decide about the subscriptions when a client connects.
func ImportUser() *User { return &User{Name: importer} }

// MarkImported notes in a retained message that an import has stored it.
func (m *Message) MarkImported() { m.Publisher = importer }

// IsImported reports whether an import has stored a retained message.
func (m *Message) IsImported() bool { return m.Publisher == importer }
