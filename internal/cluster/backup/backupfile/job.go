package backupfile

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// formerFormat is the last format that has a job as a clusterpb.BackupJob. A cluster writes it until it is finalized.
const formerFormat = 7

func (w *Writer) encodeJob(r *clusterpb.BackupMessage, j *storedjob.Job) {
	switch {
	case j.Since == 0:
	case w.contents.GetFormat() > formerFormat:
		r.StoredJob = j.AppendBinary(nil)
	default:
		r.Job = encodeFormerJob(j)
	}
}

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

func encodeFormerJob(j *storedjob.Job) *clusterpb.BackupJob {
	saved := &clusterpb.BackupJob{
		Since: uint64(j.Since), Policy: j.Policy, Failures: uint32(j.Failures), Due: uint64(j.Due), WasRefused: j.WasRefused,
		ReceivedAt: uint64(j.ReceivedAt), IsHistory: j.IsHistory, IsCopy: j.IsCopy,
	}
	if d := j.Death; d != nil {
		saved.DeathReason, saved.DeathMember = d.Reason, d.Member
		saved.DeathTime, saved.DeathCode = uint64(d.At), uint32(d.Code)
		saved.DeathError = d.Error
	}
	return saved
}

// decodeFormerJob returns the zero value for nil.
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
