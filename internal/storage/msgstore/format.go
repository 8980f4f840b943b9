package msgstore

import (
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// formatTickets is the format of the store as a whole. Format 2 has no tickets, and format 1 no redo records either. A version
// refuses to open a store with a higher format than its own.
const formatTickets = 3

// upgradeKey exists from the first write to a store of an older format until FinishUpgrade.
const upgradeKey = string(keyStore) + "upgrade"

// recoverRecords checks the format, and reads the redo records. It changes no record, so the store stays equal to its replica.
func (in *instance) recoverRecords() error {
	if err := in.applyTail(); err != nil {
		return err
	}
	format, err := value(writebuf.Direct{Reader: in.db}, appendName(nil, keyStore, storeFormat))
	switch {
	case err != nil:
		return err
	case format == nil: // a new store
	case len(format) != 1 || format[0] > formatTickets:
		return ErrFormat
	default:
		in.format = format[0]
	}
	return in.records.Load()
}

// updateFormat runs before each group. It flushes the format, because other versions read it before any redo record.
func (in *instance) updateFormat() {
	if in.format == formatTickets {
		return
	}
	if in.format != 0 {
		in.records.Set([]byte(upgradeKey), nil)
	}
	in.format = formatTickets
	in.records.Set(appendName(nil, keyStore, storeFormat), []byte{formatTickets})
	in.flushRecords()
}
