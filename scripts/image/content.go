package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the number of the user and group that the broker runs as by default: VerneMQ's images have
// the same, so that their volumes can be read.
const user = 10000

// anyUser is the mode of the directories that the broker writes. A platform may choose any user and group for the
// container, and a new volume inherits the owner and the mode of its directory in the image.
const anyUser = 0o1777

//go:embed files
var files embed.FS

// entry is one file, directory or link of the image.
type entry struct {
	name string // without the slash at its begin; with one at the end it is a directory
	link string // target of a symbolic link
	mode int64
	own  bool // belongs to the broker's user
	data []byte
}

// content returns all files of the image, directories before their content.
func content(programs string) ([]entry, error) {
	broker, err := os.ReadFile(filepath.Join(programs, "broker"))
	if err != nil {
		return nil, err
	}
	mqadmin, err := os.ReadFile(filepath.Join(programs, "mqadmin"))
	if err != nil {
		return nil, err
	}
	conf, err := files.ReadFile("files/broker.conf")
	if err != nil {
		return nil, err
	}
	var roots bytes.Buffer // for TLS to other brokers, databases and endpoints
	for root := range bundle.Roots() {
		if err := pem.Encode(&roots, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			return nil, err
		}
	}
	return append([]entry{
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, data: []byte("root:x:0:\nmqadmin:x:10000:\n")},
		{name: "etc/mqadmin/", mode: 0o755},
		{name: "etc/mqadmin/broker.conf", mode: 0o644, data: conf},
		{name: "etc/mqadmin/vmq.acl", mode: 0o644, data: []byte("topic #\n")},
		{name: "etc/passwd", mode: 0o644, data: []byte("root:x:0:0:root:/:/sbin/nologin\nmqadmin:x:10000:10000:MQTT broker:/var/lib/mqadmin:/sbin/nologin\n")},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: roots.Bytes()},
		{name: "run/", mode: 0o755},
		{name: "run/mqadmin/", mode: anyUser, own: true},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
		{name: "usr/bin/broker", mode: 0o755, data: broker},
		{name: "usr/bin/mqadmin", mode: 0o755, data: mqadmin},
		{name: "usr/bin/vmq-admin", link: "mqadmin", mode: 0o777},
		{name: "usr/bin/vmq-passwd", link: "broker", mode: 0o777},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/mqadmin/", mode: anyUser, own: true},
	}, vernemqLayout()...), nil
}

// vernemqLayout returns the paths of VerneMQ's image, at which its users mount files and run programs.
func vernemqLayout() []entry {
	link := func(name, target string) entry { return entry{name: name, link: target, mode: 0o777} }
	return []entry{
		{name: "usr/sbin/", mode: 0o755},
		{name: "var/log/", mode: 0o755},
		{name: "vernemq/", mode: 0o755, own: true},
		{name: "vernemq/bin/", mode: 0o755},
		{name: "vernemq/data/", mode: anyUser, own: true},
		{name: "vernemq/etc/", mode: 0o755, own: true},
		{name: "vernemq/log/", mode: anyUser, own: true},
		link("etc/vernemq", "/vernemq/etc"),
		link("usr/bin/start_vernemq", "broker"),
		link("usr/bin/vernemq", "broker"),
		link("usr/sbin/start_vernemq", "/usr/bin/broker"),
		link("var/lib/vernemq", "/vernemq/data"),
		link("var/log/vernemq", "/vernemq/log"),
		link("vernemq/bin/vernemq", "/usr/bin/broker"),
		link("vernemq/bin/vmq-admin", "/usr/bin/mqadmin"),
		link("vernemq/bin/vmq-passwd", "/usr/bin/broker"),
		link("vernemq/etc/vmq.acl", "/etc/mqadmin/vmq.acl"), // one file, at whichever path it is mounted
	}
}

// pack writes entries as a compressed layer to out, and the layer itself to plain.
func pack(entries []entry, at time.Time, out, plain io.Writer) error {
	zip := gzip.NewWriter(out)
	w := tar.NewWriter(io.MultiWriter(zip, plain))
	for _, e := range entries {
		h := &tar.Header{Name: e.name, Mode: e.mode, Size: int64(len(e.data)), ModTime: at, Typeflag: tar.TypeReg}
		switch {
		case e.link != "":
			h.Typeflag, h.Linkname = tar.TypeSymlink, e.link
		case e.name[len(e.name)-1] == '/':
			h.Typeflag = tar.TypeDir
		}
		if e.own {
			h.Uid, h.Gid = user, user
		}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := w.Write(e.data); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return zip.Close()
}
