package admin

import (
	"errors"
	"io"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

type backupService struct {
	pb.UnsafeBackupServiceServer // a new method must not compile until written
	s                            *Server
}

func (b backupService) CreateBackup(req *pb.CreateBackupRequest, stream grpc.ServerStreamingServer[pb.CreateBackupResponse]) error {
	return b.s.cfg.Backups.Create(stream.Context(), req, stream.Send)
}

// RestoreBackup does not use receiveUpload, which keeps the whole file in memory.
func (b backupService) RestoreBackup(stream grpc.ClientStreamingServer[pb.RestoreBackupRequest, pb.RestoreBackupResponse]) error {
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return missing("data", "no file was sent")
	} else if err != nil {
		return err
	}
	unread := first
	file := backupfile.JoinParts(func() ([]byte, error) {
		req, err := unread, error(nil)
		if unread = nil; req == nil {
			req, err = stream.Recv()
		}
		if req.GetDryRun() && !first.GetDryRun() || req.GetCancel() && !first.GetCancel() { // to ignore a late dry_run would change the cluster
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "dry_run and cancel can be set only in the first message of a restore request")
		}
		return req.GetData(), err
	})
	var resp *pb.RestoreBackupResponse
	if !first.GetCancel() {
		resp, err = b.s.cfg.Backups.Restore(stream.Context(), file, first.GetDryRun())
	} else if err = expectNoFile(file); err == nil {
		resp, err = b.s.cfg.Backups.CancelRestore(stream.Context(), first.GetDryRun())
	}
	if err != nil {
		return err
	}
	return stream.SendAndClose(resp)
}

func expectNoFile(file io.Reader) error {
	switch _, err := file.Read(make([]byte, 1)); {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "a request that cancels a restore must not contain a backup file", "argument", "cancel")
}
