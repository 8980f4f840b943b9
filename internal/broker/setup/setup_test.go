package setup

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

const year = 365 * 24 * time.Hour

func createPair(t *testing.T, names ...Host) Dir {
	t.Helper()
	d := Dir(filepath.Join(t.TempDir(), "cluster"))
	if _, err := d.Create([]Host{"10.0.0.1", "mq2"}, Certificates{Names: names, Lifetime: year}, Options{}); err != nil {
		t.Fatal(err)
	}
	return d
}

// readTree returns the contents of all files by path, and "" for each directory.
func readTree(t *testing.T, d Dir) map[string]string {
	t.Helper()
	tree := map[string]string{}
	err := filepath.WalkDir(string(d), func(path string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(path)
		tree[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// verify checks a host's certificate as a client with the directory's CA would.
func verify(t *testing.T, d Dir, h Host, name string, usage x509.ExtKeyUsage) error {
	t.Helper()
	chain, _, err := loadChain(d.Path(string(h), CertFile), d.Path(string(h), KeyFile))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := readCertificates(d.Path(CAFile))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca[0])
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: name, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

func TestOnlyTheOwnerReadsSecrets(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("modes do not apply")
	}
	d := createPair(t)
	if _, err := d.Renew(nil, Certificates{Lifetime: year}); err != nil {
		t.Fatal(err)
	}
	for path := range readTree(t, d) {
		if info, err := os.Stat(path); err != nil || filepath.Ext(path) != ".crt" && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: %v, %v", path, info.Mode(), err)
		}
	}
}

func TestCertificatesKeepTheirNames(t *testing.T) {
	d := createPair(t, "lb.example.com")
	if _, err := d.Add([]Host{"2001:db8::3"}, Certificates{Lifetime: year}, Options{}); err != nil {
		t.Fatal(err)
	}
	before := readTree(t, d)
	r, err := d.Renew(nil, Certificates{Lifetime: year})
	if err != nil || len(r.Hosts) != 3 {
		t.Fatalf("renewed %v: %v", r.Hosts, err)
	}
	after := readTree(t, d)
	for _, h := range r.Hosts {
		for _, name := range append(slices.Clone(r.Hosts), "lb.example.com") {
			isOwn := name == h || name == "lb.example.com"
			if err := verify(t, d, h, string(name), x509.ExtKeyUsageServerAuth); (err == nil) != isOwn {
				t.Errorf("the certificate of %s under the name %s: %v", h, name, err)
			}
		}
		if verify(t, d, h, string(h), x509.ExtKeyUsageClientAuth) == nil {
			t.Errorf("the certificate of %s is valid for clients", h)
		}
		key := d.Path(string(h), KeyFile)
		if after[key] == before[key] || after[filepath.Join(r.Archive, string(h), KeyFile)] != before[key] {
			t.Errorf("the key of %s was not renewed, or the former one was not kept", h)
		}
	}
	if again, err := d.Renew(nil, Certificates{Lifetime: year}); err != nil || again.Archive == r.Archive {
		t.Errorf("a second renewal on one day uses %s: %v", again.Archive, err)
	}
}

func TestFailureChangesNothing(t *testing.T) {
	d := createPair(t)
	if err := os.MkdirAll(d.Folder("mq4"), folderMode); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(d.Path("mq4", CookieFile), []byte("mine"), secretMode); err != nil {
		t.Fatal(err)
	}
	other := createPair(t)
	before := readTree(t, d)
	if _, err := d.Add([]Host{"mq3", "mq4"}, Certificates{Lifetime: year}, Options{}); err == nil {
		t.Error("a file was overwritten")
	}
	onlyFirst := Certificates{CertFile: other.Path("10.0.0.1", CertFile), KeyFile: other.Path("10.0.0.1", KeyFile)}
	if _, err := d.Renew(nil, onlyFirst); err == nil {
		t.Error("mq2 got the certificate of another host")
	}
	if diff := cmp.Diff(before, readTree(t, d)); diff != "" {
		t.Error(diff)
	}
}

func TestCertificateEndsWithItsCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, end := createPair(t), time.Now().Add(authorityLifetime)
		time.Sleep(authorityLifetime - time.Hour)
		if r, err := d.Renew(nil, Certificates{Lifetime: year}); err != nil || !r.Expires.Equal(end) {
			t.Errorf("the renewed certificates end at %v, the CA at %v: %v", r.Expires, end, err)
		}
		time.Sleep(2 * time.Hour)
		if _, err := d.Renew(nil, Certificates{Lifetime: year}); err == nil {
			t.Error("an expired CA has signed")
		}
	})
}

func TestExistingCAIsUsed(t *testing.T) {
	d := createPair(t)
	for _, h := range []Host{"10.0.0.1", "mq2"} {
		if err := os.RemoveAll(d.Folder(h)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := d.Create([]Host{"mq3"}, Certificates{Lifetime: year}, Options{}); err != nil {
		t.Fatal(err)
	}
	if err := verify(t, d, "mq3", "mq3", x509.ExtKeyUsageServerAuth); err != nil {
		t.Error(err)
	}
}
