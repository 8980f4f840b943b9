package clustertest_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const firstClusterPage = "docs/getting-started/first-cluster.md"

// TestSystemFirstClusterAndItsJobs follows the tutorial on hosts with the package. It then does the routine jobs of the guides on that
// pair, while clients send QoS 2 jobs through the tutorial's group.
func TestSystemFirstClusterAndItsJobs(t *testing.T) {
	t.Parallel()
	r := newReader(t, 3)
	if r == nil {
		return
	}
	r.installPackages(t)
	r.hosts[0].ok(t, "mosquitto_pub -t hello -m world") // as the page on installation suggests
	r.checkLength(t, firstClusterPage, readTutorial(t, firstClusterPage), 10)
	r.follow(t, firstClusterPage)
	trust := r.readTrust(t)
	checkLoginLink(t, strings.TrimSpace(r.printed), trust)

	load := startJobLoad(t, trust, r.hosts)
	formerCookie := r.hosts[1].ok(t, "cksum /etc/mqadmin/cookie")
	r.doJob(t, load, "docs/guides/operate.md", "change the cookie", 2) // the later jobs need the new one to be in use
	if r.hosts[1].ok(t, "cksum /etc/mqadmin/cookie") == formerCookie {
		t.Error("the cookie has not changed")
	}
	before := r.readSerials(t, trust)
	r.doJob(t, load, "docs/guides/operate.md", "renew the certificates", 2)
	for address, serial := range r.readSerials(t, trust) {
		if serial == before[address] {
			t.Errorf("%s still serves its former certificate", address)
		}
	}
	r.hosts[0].ok(t, "mqadmin group pause name=billing") // so that jobs are waiting on the disk that is lost
	load.awaitAcknowledged(t, 1)
	r.hosts[1].kill9(t)
	r.hosts[1].ok(t, "rm -r /var/lib/mqadmin/*")
	r.runJob(t, "docs/guides/troubleshooting.md", "replace a disk")
	r.hosts[0].ok(t, "mqadmin group resume name=billing")
	load.awaitProgress(t, 2)
	r.doJob(t, load, "docs/guides/operate.md", "add a node", 3)
	for _, h := range r.hosts {
		if settings := h.ok(t, "mqadmin config show | grep _during_netsplit"); strings.Count(settings, " off ") != 4 {
			t.Errorf("%s may serve without a majority:\n%s", h.Name, settings)
		}
	}
	if res := r.hosts[0].Admin(t.Context(), "console", "--node", r.hosts[1].Name); res.Code == 0 {
		t.Error("a node has made a login link for a caller that it did not identify")
	}
	load.finish(t)
}

// systemctl stands in for systemd, and runs the broker as the service's user.
const systemctl = `#!/bin/sh
case $1 in
show) echo '{ argv[]=/usr/bin/broker console --config /etc/mqadmin/broker.conf }' ;;
*)
	install -d -o 64000 -g 64000 /var/lib/mqadmin /var/log/mqadmin /run/mqadmin
	cd / && TMPDIR=/run/mqadmin exec setpriv --reuid 64000 --regid 64000 --clear-groups /usr/local/bin/broker "$1" >/dev/null
	;;
esac
`

// installPackages does what the package does on each host, which includes starting a broker on loopback.
func (r *reader) installPackages(t *testing.T) {
	t.Helper()
	l := r.workstation.lab
	l.install(t)
	writeFile(t, filepath.Join(l.dir, "system", "systemctl"), systemctl, 0o755)
	packaged, err := filepath.Abs(filepath.Join(repository, "scripts", "packages", "files"))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range r.hosts {
		h.ok(t, "set -e; echo mqadmin:x:64000: >>/etc/group; mkdir /etc/mqadmin; install "+filepath.Join(bin(), "broker")+" /usr/local/bin; cd "+packaged+
			"; install -m 640 -g mqadmin broker.conf vmq.acl vmq.passwd /etc/mqadmin; systemctl start mqadmin")
	}
}

// combined matches what would hide several commands, or an edit of a file, in one line.
var combined = regexp.MustCompile(`[;|&<>]|\$\(|\b(for|sed|tee|sudoedit)\b`)

// checkLength counts a command once for each host that it runs on.
func (r *reader) checkLength(t *testing.T, what string, blocks []block, limit int) {
	t.Helper()
	count := 0
	for _, b := range blocks {
		for _, command := range b.commands() {
			if combined.MatchString(command) {
				t.Errorf("%s: %q is not one plain command", what, command)
			}
			count += len(r.findHosts(t, b))
		}
	}
	if count == 0 || count > limit {
		t.Errorf("%s has %d commands; the limit is %d", what, count, limit)
	}
}

// doJob runs the commands that a guide gives for a job. The cluster must then be healthy, and process jobs.
func (r *reader) doJob(t *testing.T, load *jobLoad, page, name string, members int) {
	t.Helper()
	r.runJob(t, page, name)
	load.awaitProgress(t, members)
	r.awaitHealth(t, members)
}

func (r *reader) runJob(t *testing.T, page, name string) {
	t.Helper()
	var blocks []block
	for _, b := range readBlocks(t, page) {
		if b.verb == "job" && b.where[0] == name {
			blocks = append(blocks, b)
		}
	}
	r.checkLength(t, name, blocks, 3)
	for _, b := range blocks {
		for _, h := range r.findHosts(t, b) {
			r.followBlock(t, h, b)
		}
	}
}

// awaitHealth waits until doctor finds nothing in a cluster of that size.
func (r *reader) awaitHealth(t *testing.T, members int) {
	t.Helper()
	want := fmt.Sprintf("No problems found: %d of %d nodes", members, members)
	await(t, func() error {
		if res := r.hosts[0].Admin(t.Context(), "doctor"); res.Code != 0 || !strings.Contains(res.Stdout, want) {
			return fmt.Errorf("doctor exits with %d:\n%s%s", res.Code, res.Stdout, res.Stderr)
		}
		return nil
	})
}

// readTrust returns the TLS configuration of a client that has the tutorial's CA.
func (r *reader) readTrust(t *testing.T) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(r.workstation.file("home", "cluster", "ca.crt"))
	pool := x509.NewCertPool()
	if err != nil || !pool.AppendCertsFromPEM(text) {
		t.Fatalf("cannot read the CA: %v", err)
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
}

// readSerials verifies the certificates of the pair's MQTT listeners, consoles and admin APIs, and returns their serial numbers by address.
func (r *reader) readSerials(t *testing.T, trust *tls.Config) map[string]string {
	t.Helper()
	serials := map[string]string{}
	for _, h := range r.hosts[:2] {
		for _, port := range []string{":8883", ":8443", ":8889"} {
			conn, err := (&tls.Dialer{Config: trust}).DialContext(t.Context(), "tcp", h.address()+port)
			if err != nil {
				t.Fatal(err)
			}
			serials[h.address()+port] = conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
			conn.Close()
		}
	}
	return serials
}
