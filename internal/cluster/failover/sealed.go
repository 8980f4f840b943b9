package failover

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A seal ends with the next opening of the store, but that process may end before it has learned what the holder has delivered.

// unreportedKey is in the message store from a seal until the stored jobs are released.
const unreportedKey = "unreported-seal"

// WasSealed returns Config.WasSealed for a store that has just been opened.
func WasSealed(store *msgstore.Store) (bool, error) {
	mark, err := store.Meta(unreportedKey)
	if err != nil {
		return false, fmt.Errorf("could not read from the message store how this node has stopped: %w", err)
	}
	return mark != nil || store.SealedAt() != 0, nil
}

// RememberSeal precedes the seal, which makes its write durable.
func (f *Failover) RememberSeal() {
	if f.cfg.Meta.Supports(feature.ResumedCopies) {
		f.cfg.Txns.Do(func(tx *txn.Tx) { tx.Batch().PutMeta(unreportedKey, []byte{1}) })
	}
}

func (f *Failover) forgetSeal() {
	if f.cfg.WasSealed {
		f.cfg.Txns.Do(func(tx *txn.Tx) { tx.Batch().PutMeta(unreportedKey, nil) })
	}
}
