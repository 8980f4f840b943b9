package record

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// Save writes the run as compressed JSON to a new file in dir whose name begins with name, and returns its path.
func (r *Run) Save(dir, name string) (path string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, name+"-*.json.gz")
	if err != nil {
		return "", err
	}
	z := gzip.NewWriter(f)
	return f.Name(), errors.Join(json.NewEncoder(z).Encode(r), z.Close(), f.Close())
}

// Load reads a file that Save has written.
func Load(path string) (*Run, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := new(Run)
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = json.NewDecoder(z).Decode(r)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the history %s: %w", path, err)
	}
	return r, nil
}
