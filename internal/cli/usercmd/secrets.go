package usercmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// maxSecretFile is the size limit of a file with one secret, in bytes.
const maxSecretFile = 1 << 20

// readManifest reads a manifest, and fills in the secrets that it refers to.
func readManifest(f *command.Factory, path string) ([]byte, error) {
	file, err := readInput(f, path)
	if err != nil || f.HTTP { // over HTTP, the files and the environment would be those of the broker
		return file, err
	}
	file, err = manifest.Resolve(file, func(r manifest.Reference) (string, error) {
		if r.Source == manifest.FromEnv {
			return f.Getenv(r.Name), nil
		}
		if !filepath.IsAbs(r.Name) {
			r.Name = filepath.Join(filepath.Dir(path), r.Name)
		}
		return readSecretFile(r.Name)
	})
	if e, ok := errors.AsType[*manifest.Error](err); ok {
		return nil, &command.Failure{Code: command.ExitUsage, Reason: "INVALID_FILE", Message: fmt.Sprintf("line %d of the file: %s", e.Line, e.Message)}
	}
	return file, err
}

func readSecretFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSecretFile+1))
	if len(data) > maxSecretFile {
		return "", fmt.Errorf("%s exceeds the limit of %d bytes", path, maxSecretFile)
	}
	return strings.TrimSpace(string(textfile.Decode(data))), err
}
