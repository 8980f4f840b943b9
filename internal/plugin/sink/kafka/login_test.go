package kafka

import (
	"crypto/tls"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

const passed = `The Kafka topic "readings" has 3 partitions, whose leaders answer. The sink may write to it.`

// checkAccess expects the same result of a test and of a write. failure is a part of their error, or "".
func checkAccess(t *testing.T, d groupinfo.Sink, failure string) {
	t.Helper()
	target := openTarget(t, d)
	text, err := target.Test(t.Context())
	if failure != "" {
		checkError(t, err, failure)
		checkWrite(t.Context(), t, target, newJobs(1), "U", failure)
		return
	}
	if err != nil || text != passed {
		t.Fatalf("the test returns %q, %v", text, err)
	}
	checkWrite(t.Context(), t, target, newJobs(1), "S", "")
}

func allow(operation kmsg.ACLOperation) kfake.ACL {
	return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "*", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true}
}

func newServerTLS(ca *certtest.CA) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{ca.Issue("kafka", certtest.Hosts("127.0.0.1")).TLS()}}
}

func TestEachMechanismLogsIn(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		c := startCluster(t, kfake.TLS(newServerTLS(ca)), kfake.EnableSASL(), kfake.Superuser(mechanism, "plant", password+"/+@:%"))
		for secret, failure := range map[string]string{password + "%2F+@:%25": "", password: "refused the login"} {
			d := newDefinition("kafkas://plant:" + secret + "@" + c.Seeds() + "?sasl=" + mechanism)
			d.CAFile = ca.File(t)
			checkAccess(t, d, failure)
		}
		if got := c.CountRecords(testTopic); got != 1 {
			t.Errorf("%s: the topic has %d records, and only the write may store one", mechanism, got)
		}
	}
}

func TestCausesAreToldApart(t *testing.T) {
	t.Parallel()
	const scram = "SCRAM-SHA-256"
	c := startCluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.User(scram, "writer", password, allow(kmsg.ACLOperationWrite)),
		kfake.User(scram, "reader", password, allow(kmsg.ACLOperationRead)), kfake.User(scram, "stranger", password))
	logIn := func(login string) groupinfo.Sink {
		return newDefinition("kafka://" + login + "@" + c.Seeds() + "?sasl=" + scram)
	}
	checkAccess(t, logIn("writer:"+password), "")
	checkAccess(t, logIn("writer:wrong"), "refused the login")
	checkAccess(t, logIn("nobody:"+password), "refused the login")
	checkAccess(t, logIn("reader:"+password), "has no permission")
	checkAccess(t, logIn("stranger:"+password), "has no permission")
	checkAccess(t, newDefinition(c.URL()), "or needs a login")
	misspelled := logIn("writer:" + password)
	misspelled.KafkaTopic = "raedings"
	checkAccess(t, misspelled, `the Kafka topic "raedings" does not exist`)

	c.Servers[1].Stop()
	c.Servers[2].Stop()
	checkAccess(t, logIn("writer:wrong"), "refused the login")
	c.Stop()
	checkAccess(t, logIn("writer:"+password), "cannot be reached")
}

// kfake closes the connection after a wrong password. Kafka answers with a code, and with a text that must not be shown.
func TestLoginThatIsRefusedWithACode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, kfake.EnableSASL())
	c.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		response := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		response.ErrorCode, response.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("wrong: "+password)
		return response, nil, true
	})
	checkAccess(t, newDefinition("kafka://u:"+password+"@"+c.Seeds()+"?sasl=scram-sha-512"), "refused the login")
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA()
	server := newServerTLS(ca)
	server.ClientAuth, server.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool()
	c := startCluster(t, kfake.TLS(server))
	checkAccess(t, newDefinition(c.URL()), "whether this port uses TLS")

	d := newDefinition("kafkas://" + c.Seeds())
	checkAccess(t, d, "give the sink a ca-file")
	d.CAFile = ca.File(t)
	checkAccess(t, d, "client-cert-file")

	// A running sink finds a new certificate.
	d.ClientCertFile, d.ClientKeyFile = certtest.NewCA().Issue("plant").Files(t)
	target := openTarget(t, d)
	checkWrite(t.Context(), t, target, newJobs(1), "U", "client-cert-file")
	must(t, ca.Issue("plant").Save(d.ClientCertFile, d.ClientKeyFile))
	checkWrite(t.Context(), t, target, newJobs(1), "S", "")
	checkAccess(t, d, "")

	otherName := d
	otherName.URL = newDefinition("kafkas://" + startCluster(t, kfake.TLS(&tls.Config{Certificates: []tls.Certificate{ca.Issue("other").TLS()}})).Seeds()).URL
	checkAccess(t, otherName, "is not trusted")
	web := httptest.NewServer(nil)
	defer web.Close()
	checkAccess(t, newDefinition("kafkas://"+web.Listener.Addr().String()), "does not use TLS")
}

func TestTestReachesEachLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	target := openTarget(t, newDefinition("kafka://"+c.Servers[0].Addr().String()))
	fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Partitions: []int32{2}, Err: kerr.LeaderNotAvailable, Count: -1})
	_, err := target.Test(t.Context())
	checkError(t, err, `partition 2 of the Kafka topic "readings" has no leader`)
	fault.Remove()

	c.Servers[2].Stop()
	_, err = target.Test(t.Context())
	checkError(t, err, c.Servers[2].Addr().String()+" cannot be reached")
	checkError(t, err, "advertised.listeners")
}

func TestOldServerReportsNoPermissions(t *testing.T) {
	t.Parallel()
	target := openTarget(t, newDefinition(startCluster(t, kfake.MaxVersions(kversion.V2_2_0())).URL()))
	if text, err := target.Test(t.Context()); err != nil || !strings.Contains(text, "Only a message can show") {
		t.Errorf("the test returns %q, %v", text, err)
	}
	checkWrite(t.Context(), t, target, newJobs(1), "S", "")
}
