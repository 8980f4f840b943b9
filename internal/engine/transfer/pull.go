package transfer

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// PartSize is the number of messages that are handed over at once. Each part makes both nodes wait for the disk.
const PartSize = 2000

// Pull identifies the transfer of a queue from one source, and one part of that transfer.
type Pull struct {
	// Source and Epoch identify the former owner and its ownership of the session.
	Source message.NodeID
	Epoch  message.Epoch
	// FirstStay is the epoch of the source's first ownership, if it has had several. It changes when the source turns out
	// to have served the session during a netsplit, which makes the earlier progress invalid.
	FirstStay uint64
	// Since is the index at which this node became the owner. Messages that were pulled during an earlier
	// ownership have moved on with the session, so the progress of such a pull is ignored.
	Since uint64
	// From is the first sequence number of the part at the source, and Next is that of the following part.
	From, Next uint64
	// SeveralSources says that the session has more than one source. One of them may have imported messages
	// from another one that has not received the confirmation, so both hand them over.
	SeveralSources bool
	// Earlier says that the session has been on this node since it left the source.
	Earlier bool
	// First says that the part is the first of the pull. Another source may have fetched the same part.
	First bool
	// Inbound says that the source was the owner directly before this node, so its inbound packet identifiers
	// are the current ones.
	Inbound bool
	// SendAsNew says that the client has discarded its state since. Messages that were in flight at the source
	// are sent as new messages, even if the client had received them.
	SendAsNew bool
	// Copy is not 0 if the parts come from the replica of the source. It differs for each pull, so no progress applies to another one.
	Copy uint64
}

// ProgressKey returns the key under which the progress of the pull is stored. There is one key for each source and
// session. A new ownership on either node begins a new pull under the same key.
func (p Pull) ProgressKey(id message.SessionID) string {
	return fmt.Sprintf("import/%s/%s", p.Source, id.Key())
}

// EncodeProgress returns the value that records that the part has been stored.
func (p Pull) EncodeProgress() []byte {
	return binary.BigEndian.AppendUint64(p.progressPrefix(), p.Next)
}

// DecodeProgress returns Next of the last stored part, or 0 if the value is empty or belongs to another pull.
func (p Pull) DecodeProgress(value []byte) uint64 {
	next, samePull := bytes.CutPrefix(value, p.progressPrefix())
	if !samePull || len(next) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(next)
}

func (p Pull) progressPrefix() []byte {
	prefix := fmt.Appendf(nil, "%s.%d.%d/%d/", p.Epoch.Cluster, p.Epoch.Generation, p.Epoch.Index, p.Since)
	if p.FirstStay != 0 {
		prefix = fmt.Appendf(prefix, "first %x/", p.FirstStay)
	}
	if p.Copy != 0 {
		return fmt.Appendf(prefix, "copy %x/", p.Copy)
	}
	return prefix
}
