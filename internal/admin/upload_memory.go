package admin

import (
	"bytes"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// basicUploadMemory is the memory that an upload gets even above the budget, so that an operator can still change a
// node that is short of memory. It is enough for a few thousand entries.
const basicUploadMemory = 4 << 20

// uploadMemory reserves the memory for parsing and applying files while they arrive, so that files that do not fit are
// refused before they are parsed.
type uploadMemory struct {
	*budget.Reservation

	// estimate returns the memory that a part of a file needs.
	estimate func(part []byte) int64
	basic    int64 // the used part of basicUploadMemory
	received int
}

func (s *Server) newUploadMemory(estimate func(part []byte) int64) *uploadMemory {
	return &uploadMemory{Reservation: s.cfg.Budget.ReserveTemporary(), estimate: estimate}
}

// reservePart returns an error for the caller if the next part of a file does not fit.
func (m *uploadMemory) reservePart(part []byte) error {
	need := m.estimate(part)
	if m.basic+need <= basicUploadMemory {
		m.basic += need
	} else if isReserved := m.Grow(need); !isReserved {
		return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("the node has only enough free memory to process about %d bytes of this upload; raise memory_budget, "+
				"or split the file and send each part without --prune", m.received), "setting", "memory_budget")
	}
	m.received += len(part)
	return nil
}

// estimateManifest returns the bytes of memory that ApplyManifest needs at its peak for a part of a manifest. The
// syntax tree has a large node for each key and each value, however short they are.
func estimateManifest(part []byte) int64 {
	const perByte, perNode = 6, 200
	nodes := 0
	for _, b := range part {
		switch b {
		case '\n', ':', ',', '[', '{':
			nodes++
		}
	}
	return int64(perByte*len(part) + perNode*nodes)
}

// estimateImport returns the bytes of memory that ImportUsers needs at its peak for a part of a password or ACL file.
func estimateImport(part []byte) int64 {
	const perByte, perLine = 4, 400
	return int64(perByte*len(part) + perLine*bytes.Count(part, []byte("\n")))
}
