package config

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// warnOfExposedFiles warns about each file with a secret or a private key that every user of
// the machine can read: with the cookie, any of them can join the cluster and
// rule it.
func (b *builder) warnOfExposedFiles() {
	if runtime.GOOS == "windows" {
		return // modes say nothing there
	}
	var told []string
	for _, key := range sorted(maps.Keys(b.c.entries)) {
		e := b.c.entries[key]
		file := e.secretFile()
		if file == "" || slices.Contains(told, file) {
			continue
		}
		told = append(told, file)
		info, err := b.opts.Stat(file)
		if err != nil || info.Mode().Perm()&0o004 == 0 {
			continue
		}
		b.warn(key, e.at, fmt.Sprintf("all users of this machine can read %s, which contains %s (mode %04o); run: chmod o= %s",
			file, secretName(e), info.Mode().Perm(), file))
	}
}

// secretFile returns the file that holds the secret of a setting, "" if none does.
func (e *entry) secretFile() string {
	switch {
	case e.bad || e.value == "":
		return ""
	case e.set.Type == TypeFile && (strings.HasSuffix(e.key, "keyfile") || strings.HasSuffix(e.key, "secret_file")):
		path, _ := e.parsed.(string)
		return path
	case !e.set.Secret && redact.URL(e.value) == e.value:
		return ""
	case e.readFrom != "":
		return e.readFrom
	}
	return e.valueAt.File
}

func secretName(e *entry) string {
	switch {
	case e.set.Secret:
		return e.key
	case strings.HasSuffix(e.key, "keyfile"):
		return "a private key"
	case e.set.Type == TypeFile:
		return "the secrets of " + e.key
	}
	return "the credentials or query in the URL of " + e.key
}
