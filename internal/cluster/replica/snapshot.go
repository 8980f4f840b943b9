package replica

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/time/rate"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// A snapshot is a tar archive of a checkpoint of the store. Neither side decodes a record, so a large store costs little
// processor time and no memory. Both sides verify the checksums of each table: the receiver so that it never replaces intact data with
// damaged data, and the sender so that it learns of its damage. Opening the checkpoint verifies the other files.

const (
	tarBlock = 512
	// copyBlock is the most that is read or written at a time.
	copyBlock = 64 << 10
	// syncBytes is how much the holder writes between two syncs. Otherwise an fsync of its own store could wait for all of it.
	syncBytes = 128 << 10
)

// listFiles returns the headers of the files in dir, and the size of their archive, which the transport has to know in advance.
func listFiles(fs vfs.FS, dir string) (headers []*tar.Header, size int64, err error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, 0, err
	}
	size = 2 * tarBlock // the end of the archive
	for _, name := range names {
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return nil, 0, err
		}
		headers = append(headers, &tar.Header{Name: name, Size: info.Size(), Mode: 0o600, Format: tar.FormatGNU})
		size += tarBlock + (info.Size()+tarBlock-1)/tarBlock*tarBlock
	}
	return headers, size, nil
}

// writeArchive writes the listed files of dir to w.
func writeArchive(w io.Writer, fs vfs.FS, dir string, headers []*tar.Header) error {
	archive, buffer := tar.NewWriter(w), make([]byte, copyBlock)
	for _, h := range headers {
		if err := pebbledb.VerifyFile(fs, fs.PathJoin(dir, h.Name)); err != nil {
			return err
		}
		if err := archive.WriteHeader(h); err != nil {
			return err
		}
		f, err := fs.Open(fs.PathJoin(dir, h.Name), vfs.SequentialReadsOption)
		if err != nil {
			return err
		}
		_, err = io.CopyBuffer(archive, io.LimitReader(f, h.Size), buffer)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return archive.Close()
}

// extractArchive writes the files of an archive to a new directory, and waits until they are on the disk. check is called
// before each file, and may refuse it.
func extractArchive(r io.Reader, fs vfs.FS, dir string, check func() error) error {
	if err := atomicfile.MkdirAll(fs, dir, 0o750); err != nil {
		return err
	}
	archive, buffer := tar.NewReader(r), make([]byte, copyBlock)
	for {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, r)
			return errors.Join(err, atomicfile.SyncDir(fs, dir))
		case err != nil:
			return err
		case h.Name != path.Base(h.Name) || h.Name != fs.PathBase(h.Name) || h.Name == "..":
			return fmt.Errorf("the snapshot has a file with the invalid name %q", h.Name)
		}
		if err := check(); err != nil {
			return err
		}
		if err := extractFile(archive, fs, fs.PathJoin(dir, h.Name), buffer); err != nil {
			return err
		}
		if err := pebbledb.VerifyFile(fs, fs.PathJoin(dir, h.Name)); err != nil {
			return err
		}
	}
}

func extractFile(r io.Reader, fs vfs.FS, name string, buffer []byte) error {
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for n := int64(syncBytes); n == syncBytes && err == nil; {
		n, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(r, syncBytes), buffer)
		if err == nil {
			err = f.Sync()
		}
	}
	return errors.Join(err, f.Close())
}

// limitedWriter writes at most a number of bytes per second.
type limitedWriter struct {
	ctx      context.Context
	w        io.Writer
	settings func() Settings
	limiter  *rate.Limiter
}

// limitRate returns a writer that follows Settings.Rate, and accepts at most copyBlock bytes at a time.
func limitRate(ctx context.Context, w io.Writer, settings func() Settings) io.Writer {
	return limitedWriter{ctx, w, settings, rate.NewLimiter(rate.Limit(settings().Rate), copyBlock)}
}

// Write reads the rate at least once a second, so that an operator can speed up a copy that is too slow.
func (l limitedWriter) Write(p []byte) (int, error) {
	for left := int64(len(p)); left > 0; {
		perSecond := l.settings().Rate
		if perSecond == 0 {
			break
		}
		l.limiter.SetLimit(rate.Limit(perSecond))
		if err := l.limiter.WaitN(l.ctx, int(min(left, perSecond))); err != nil {
			return 0, err
		}
		left -= perSecond
	}
	return l.w.Write(p)
}
