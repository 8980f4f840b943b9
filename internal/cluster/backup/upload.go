package backup

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
)

// This file keeps an uploaded backup on disk, because it has to be checked as a whole before any of it is loaded.

func (s *Service) uploadPath() string { return s.cfg.FS.PathJoin(s.cfg.Dir, "restore.upload") }

func (s *Service) removeUpload() { _ = s.cfg.FS.Remove(s.uploadPath()) } // usually there is none

// storeUpload reads a backup file with v, and stores it at uploadPath.
func (s *Service) storeUpload(in io.Reader, v backupfile.Visitor) (*pb.BackupContents, error) {
	file, err := s.cfg.FS.Create(s.uploadPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("storing the uploaded file: %w", err)
	}
	contents, err := readFile(io.TeeReader(in, uploadWriter{s, file}), v)
	if closeErr := file.Close(); err == nil && closeErr != nil {
		return nil, fmt.Errorf("storing the uploaded file: %w", closeErr)
	}
	return contents, err
}

// readFile is backupfile.Read with the errors of the admin API.
func readFile(in io.Reader, v backupfile.Visitor) (*pb.BackupContents, error) {
	contents, err := backupfile.Read(in, v)
	if _, ok := errors.AsType[*backupfile.InvalidError](err); ok {
		return nil, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_FILE, Err: err}
	}
	return contents, err
}

// uploadWriter writes to the upload file without filling the disk, which the metadata and the message store need too.
type uploadWriter struct {
	s    *Service
	file vfs.File
}

func (w uploadWriter) Write(b []byte) (int, error) {
	cfg := &w.s.cfg
	if usage, err := cfg.FS.GetDiskUsage(cfg.Dir); err == nil && usage.AvailBytes < uint64(max(cfg.MinFreeBytes, 0))+uint64(len(b)) {
		return 0, apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("the disk of %s has too little free space for a copy of the backup file", cfg.Dir), "limit", "message_store.min_free_space")
	}
	return w.file.Write(append([]byte(nil), b...)) // a vfs.File may change the slice
}
