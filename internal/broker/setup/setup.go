// Package setup writes the files of a secure cluster for "broker init", and installs them on a host for "broker deploy".
//
// A Dir has the CA and one folder for each host. The folders are its only record of the cluster, so an operator can edit
// or delete one. No function overwrites a file, and one that fails leaves the files as they were.
package setup

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Names of the files in a Dir, and in the folder of a host.
const (
	CAFile    = "ca.crt"
	CAKeyFile = "ca.key"

	ConfFile   = "broker.conf"
	CookieFile = "cookie"
	CertFile   = "broker.crt"
	KeyFile    = "broker.key"
)

// Dir is the path of a directory with the files of one cluster.
type Dir string

// Result describes what was written.
type Result struct {
	// Hosts have got new files. Cluster lists all hosts of the directory.
	Hosts, Cluster []Host
	// Witnesses are the hosts of Cluster that only vote.
	Witnesses []Host
	// Listeners are the optional listeners of new hosts.
	Listeners []Listener
	// Expires is the earliest end of the new certificates.
	Expires time.Time
	// Archive is the folder with the certificates or cookies that were replaced.
	Archive string
}

// IsPair reports whether the cluster has two hosts besides its witnesses.
func (r Result) IsPair() bool { return len(r.Cluster)-len(r.Witnesses) == PairSize }

// Options describe new hosts. The zero value is valid.
type Options struct {
	// Witnesses are those of the new hosts that only vote.
	Witnesses []Host
	Listeners []Listener
}

// Path returns the path of a file in the directory.
func (d Dir) Path(elem ...string) string {
	return filepath.Join(append([]string{string(d)}, elem...)...)
}

// Folder returns the path of a host's folder.
func (d Dir) Folder(h Host) string { return d.Path(string(h)) }

func (d Dir) listHosts() ([]Host, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var hosts []Host
	for _, e := range entries {
		h, err := parseHost(e.Name())
		if err != nil || !e.IsDir() {
			continue
		}
		if _, err := os.Stat(d.Path(string(h), ConfFile)); err == nil {
			hosts = append(hosts, h)
		}
	}
	return hosts, nil
}

// SelectHosts returns wanted, or all hosts of the directory if wanted is empty. Each of them must have a folder.
func (d Dir) SelectHosts(wanted []Host) ([]Host, error) {
	all, err := d.listHosts()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no folder of a host; give the directory that \"broker init HOST...\" has written", d)
	}
	for _, h := range wanted {
		if !slices.Contains(all, h) {
			return nil, fmt.Errorf("%s has no folder for %s; its hosts are %s", d, h, JoinHosts(all, ", "))
		}
	}
	if len(wanted) == 0 {
		return all, nil
	}
	return wanted, nil
}

// Create writes the folders of a new cluster. Unless certificates are supplied, it signs with the directory's CA, which it
// creates if there is none. If the directory already has this cluster, the result has no hosts.
func (d Dir) Create(hosts []Host, certificates Certificates, o Options) (Result, error) {
	former, err := d.listHosts()
	if err != nil {
		return Result{}, err
	}
	if len(former) == len(hosts) && containsAll(former, hosts) {
		return Result{Cluster: former}, d.checkRepetition(hosts, certificates, o)
	}
	if len(former) > 0 {
		return Result{}, fmt.Errorf("%s already has the files of %s; use --add for another host, --renew for new certificates, or another directory",
			d, JoinHosts(former, ", "))
	}
	var c change
	var ca *authority
	if hasCA := exists(d.Path(CAFile)) || exists(d.Path(CAKeyFile)); hasCA || certificates.AreSupplied() {
		ca, err = d.openAuthority(certificates)
	} else {
		ca, err = d.createAuthority(&c)
	}
	if err != nil {
		return Result{}, err
	}
	r := Result{Hosts: hosts, Cluster: hosts, Witnesses: o.Witnesses, Listeners: o.Listeners}
	d.writeFolders(&c, &r, generateCookie(), func(h Host) (keyPair, error) { return certificates.obtain(ca, h, nil) })
	return r, c.finish()
}

// Add writes the folders of further hosts. Their certificates also get the names that those of the other hosts share.
// They get the optional listeners of the first host too. If the directory already has them all, the result has no hosts.
func (d Dir) Add(hosts []Host, certificates Certificates, o Options) (Result, error) {
	former, err := d.SelectHosts(nil)
	if err != nil {
		return Result{}, err
	}
	if containsAll(former, hosts) {
		return Result{Cluster: former}, d.checkRepetition(hosts, certificates, o)
	}
	if i := slices.IndexFunc(hosts, func(h Host) bool { return slices.Contains(former, h) }); i >= 0 {
		return Result{}, fmt.Errorf("%s already has a folder for %s", d, hosts[i])
	}
	ca, err := d.openAuthority(certificates)
	if err != nil {
		return Result{}, err
	}
	cookie, err := d.readCookie(former)
	if err != nil {
		return Result{}, err
	}
	shared, err := d.readSharedNames(former)
	if err != nil {
		return Result{}, err
	}
	witnesses, err := d.selectWitnesses(former)
	if err != nil {
		return Result{}, err
	}
	inherited, err := d.readListeners(former[0])
	if err != nil {
		return Result{}, err
	}
	var c change
	r := Result{
		Hosts: hosts, Cluster: slices.Concat(former, hosts), Witnesses: slices.Concat(witnesses, o.Witnesses), Listeners: slices.Concat(inherited, o.Listeners),
	}
	d.writeFolders(&c, &r, cookie, func(h Host) (keyPair, error) { return certificates.obtain(ca, h, shared) })
	return r, c.finish()
}

// Renew gives hosts, or all hosts if none is given, a new key and a certificate for the same names. It moves the former ones to an archive.
func (d Dir) Renew(hosts []Host, certificates Certificates) (Result, error) {
	hosts, err := d.SelectHosts(hosts)
	if err != nil {
		return Result{}, err
	}
	ca, err := d.openAuthority(certificates)
	if err != nil {
		return Result{}, err
	}
	var c change
	r := Result{Hosts: hosts, Archive: chooseArchive(string(d))}
	for _, h := range hosts {
		names, err := readNames(d.Path(string(h), CertFile))
		if err != nil {
			c.fail(err)
			break
		}
		for _, name := range []string{CertFile, KeyFile} {
			c.moveFile(d.Path(string(h), name), filepath.Join(r.Archive, string(h), name))
		}
		pair, err := certificates.obtain(ca, h, names)
		c.fail(err)
		d.writeKeyPair(&c, &r, h, pair)
	}
	return r, c.finish()
}

// ChangeCookie gives all hosts a new cookie. It moves the former one to an archive.
func (d Dir) ChangeCookie() (Result, error) {
	hosts, err := d.SelectHosts(nil)
	if err != nil {
		return Result{}, err
	}
	var c change
	r, cookie := Result{Hosts: hosts, Archive: chooseArchive(string(d))}, generateCookie()
	for _, h := range hosts {
		c.moveFile(d.Path(string(h), CookieFile), filepath.Join(r.Archive, string(h), CookieFile))
		c.createFile(d.Path(string(h), CookieFile), cookie, secretMode)
	}
	return r, c.finish()
}

func generateCookie() []byte { return []byte(rand.Text() + rand.Text() + "\n") }

func (d Dir) writeFolders(c *change, r *Result, cookie []byte, obtain func(Host) (keyPair, error)) {
	c.fail(checkReachable(r.Cluster))
	if len(r.Witnesses) > 0 && len(r.Cluster)-len(r.Witnesses) < PairSize {
		c.fail(errors.New("a witness needs at least two other hosts, for example: init 10.0.0.1 10.0.0.2 --witness 10.0.0.3 --dir cluster"))
	}
	for _, h := range r.Hosts {
		pair, err := obtain(h)
		c.fail(err)
		d.writeKeyPair(c, r, h, pair)
		c.createFile(d.Path(string(h), CookieFile), cookie, secretMode)
		text, err := d.renderConf(h, *r)
		c.fail(err)
		c.createFile(d.Path(string(h), ConfFile), text, secretMode) // operators may add passwords to it
	}
}

func (d Dir) writeKeyPair(c *change, r *Result, h Host, pair keyPair) {
	c.createFile(d.Path(string(h), KeyFile), pair.key, secretMode)
	c.createFile(d.Path(string(h), CertFile), pair.certificates, publicMode)
	if r.Expires.IsZero() || pair.expires.Before(r.Expires) {
		r.Expires = pair.expires
	}
}

func (d Dir) createAuthority(c *change) (*authority, error) {
	ca, files, err := newAuthority()
	if err != nil {
		return nil, err
	}
	c.createFile(d.Path(CAKeyFile), files.key, secretMode)
	c.createFile(d.Path(CAFile), files.certificates, publicMode)
	return ca, nil
}

// openAuthority returns the directory's CA, or nil if the certificates need none.
func (d Dir) openAuthority(certificates Certificates) (*authority, error) {
	if certificates.AreSupplied() {
		return nil, nil
	}
	ca, err := loadAuthority(d.Path(CAFile), d.Path(CAKeyFile))
	if err != nil {
		return nil, fmt.Errorf("cannot sign certificates: %w; put the CA's %s and %s into %s, or give existing certificates with --cert and --key",
			err, CAFile, CAKeyFile, d)
	}
	return ca, nil
}

// readCookie returns the content of the cookie files, which must agree.
func (d Dir) readCookie(hosts []Host) (cookie []byte, err error) {
	for i, h := range hosts {
		text, err := os.ReadFile(d.Path(string(h), CookieFile))
		if err != nil {
			return nil, fmt.Errorf("reading the cluster's cookie: %w", err)
		}
		if i > 0 && !bytes.Equal(bytes.TrimSpace(text), bytes.TrimSpace(cookie)) {
			return nil, fmt.Errorf("%s and %s differ; put the cookie that the cluster uses into both",
				d.Path(string(hosts[0]), CookieFile), d.Path(string(h), CookieFile))
		}
		cookie = text
	}
	return cookie, nil
}

// readSharedNames returns the names that all certificates of the hosts have, other than the hosts themselves.
func (d Dir) readSharedNames(hosts []Host) (shared []Host, err error) {
	for i, h := range hosts {
		names, err := readNames(d.Path(string(h), CertFile))
		if err != nil {
			return nil, err
		}
		if i == 0 {
			shared = slices.Clone(names)
		}
		shared = slices.DeleteFunc(shared, func(name Host) bool { return name == h || !slices.Contains(names, name) })
	}
	return shared, nil
}

func containsAll[T comparable](list, wanted []T) bool {
	return !slices.ContainsFunc(wanted, func(w T) bool { return !slices.Contains(list, w) })
}

// checkRepetition returns an error unless the existing folders of hosts are complete, and have everything that is requested.
func (d Dir) checkRepetition(hosts []Host, certificates Certificates, o Options) error {
	witnesses, err := d.selectWitnesses(hosts)
	if err != nil {
		return err
	}
	for _, h := range hosts {
		files, err := ReadBundle(d.Folder(h))
		if err != nil {
			return err
		}
		present, listenerErr := d.readListeners(h)
		hasCertificate, certificateErr := d.hasCertificate(h, files, certificates)
		switch err := cmp.Or(listenerErr, certificateErr); {
		case err != nil:
			return err
		case !hasCertificate:
			return fmt.Errorf("%s already has another certificate; use --renew to replace it", d.Folder(h))
		case slices.Contains(witnesses, h) != slices.Contains(o.Witnesses, h):
			return fmt.Errorf("%s already exists with another cluster.role; to change the role, remove the node from its cluster, "+
				"delete its folder, and use --add", d.Path(string(h), ConfFile))
		case !containsAll(present, o.Listeners):
			return fmt.Errorf(`%s already exists without the requested listeners; add them as "mqadmin help monitor" shows, and use "broker deploy --update"`,
				d.Path(string(h), ConfFile))
		}
	}
	return nil
}

func (d Dir) hasCertificate(h Host, files Bundle, c Certificates) (bool, error) {
	if c.AreSupplied() {
		pair, err := c.loadSupplied(h)
		return bytes.Equal(pair.certificates, files[CertFile]), err
	}
	names, err := readNames(d.Path(string(h), CertFile))
	return containsAll(names, c.Names), err
}
