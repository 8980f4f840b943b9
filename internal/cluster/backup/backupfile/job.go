package backupfile

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

func decodeJob(r *clusterpb.BackupMessage) (j storedjob.Job, _ error) {
	if r.GetStoredJob() == nil {
		return decodeFormerJob(r.GetJob()), nil
	}
	in := fields.Reader{Rest: r.GetStoredJob()}
	j.Read(&in, false)
	if in.Err != nil || len(in.Rest) > 0 {
		return j, damaged("a job is invalid")
	}
	return j, nil
}

// decodeFormerJob reads a job of the formats up to 7. It returns the zero value for nil.
func decodeFormerJob(saved *clusterpb.BackupJob) storedjob.Job {
	j := storedjob.Job{
		Since: ticket.Time(saved.GetSince()), Policy: saved.GetPolicy(), Failures: uint16(saved.GetFailures()), Due: ticket.Time(saved.GetDue()),
		WasRefused: saved.GetWasRefused(), ReceivedAt: ticket.Time(saved.GetReceivedAt()), IsHistory: saved.GetIsHistory(), IsCopy: saved.GetIsCopy(),
	}
	if saved.GetDeathReason() != "" {
		j.Death = &storedjob.Death{
			Reason: saved.GetDeathReason(), Member: saved.GetDeathMember(), At: ticket.Time(saved.GetDeathTime()),
			Code: byte(saved.GetDeathCode()), Error: saved.GetDeathError(),
		}
	}
	return j
}
