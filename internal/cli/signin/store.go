package signin

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// Store is a directory with one file for each login, which only its owner can read.
type Store string

// Find returns the login that was made for all of these addresses, or nil.
func (s Store) Find(addresses []string) (*Login, error) {
	all, err := s.listLogins()
	for _, l := range all {
		if !slices.ContainsFunc(addresses, func(a string) bool { return !slices.Contains(l.Addresses, a) }) {
			return l, nil
		}
	}
	return nil, err
}

// listLogins also returns the readable logins after an error.
func (s Store) listLogins() (all []*Login, err error) {
	entries, _ := os.ReadDir(string(s)) // it is missing before the first login
	for _, e := range entries {
		if path := filepath.Join(string(s), e.Name()); filepath.Ext(path) == ".json" {
			r, readErr := readRecord(path)
			if err = errors.Join(err, readErr); readErr == nil {
				all = append(all, &Login{record: r, path: path})
			}
		}
	}
	return all, err
}

// Save keeps a login for some addresses. It replaces the former logins for any of them.
func (s Store) Save(l *Login, addresses []string) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return fmt.Errorf("saving the login: %w", err)
	}
	if _, err := s.Delete(addresses); err != nil {
		return err
	}
	name := sha256.Sum256([]byte(strings.Join(addresses, ",")))
	l.Addresses, l.path = addresses, filepath.Join(string(s), fmt.Sprintf("%x.json", name[:8]))
	return writeRecord(l.path, l.record)
}

// Delete deletes and returns the logins for any of the addresses.
func (s Store) Delete(addresses []string) (deleted []*Login, _ error) {
	if _, err := os.Stat(string(s)); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	unlock, err := lockDirectory(string(s))
	if err != nil {
		return nil, err
	}
	defer unlock()
	all, _ := s.listLogins() // an unreadable file must not prevent a new login
	for _, l := range all {
		if !slices.ContainsFunc(addresses, func(a string) bool { return slices.Contains(l.Addresses, a) }) {
			continue
		}
		if err := os.Remove(l.path); err != nil {
			return deleted, fmt.Errorf("deleting the login: %w", err)
		}
		deleted = append(deleted, l)
	}
	return deleted, nil
}

func lockDirectory(dir string) (unlock func(), _ error) {
	return lockedfile.MutexAt(filepath.Join(dir, "lock")).Lock()
}

func readRecord(path string) (r record, _ error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return r, fmt.Errorf("reading the login %s: %w", path, err)
	}
	return r, nil
}

// writeRecord replaces the file in one step, because other processes read it without the lock.
func writeRecord(path string, r record) error {
	data, err := json.Marshal(r)
	if err == nil {
		err = os.WriteFile(path+".new", data, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("saving the login: %w", err)
	}
	return nil
}
