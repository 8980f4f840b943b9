package setup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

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
