package clitest

import (
	"bytes"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

// sendEmptyBackup answers CreateBackup with a valid file, because mqadmin checks what it receives.
func sendEmptyBackup(stream grpc.ServerStream) error {
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, &backupfile.Header{})
	if err != nil {
		return err
	}
	contents, err := w.Finish()
	if err != nil {
		return err
	}
	return stream.SendMsg(&pb.CreateBackupResponse{Data: file.Bytes(), Contents: contents})
}
