package kafkatest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/slowline"
)

// The login of the sinks if Options.NeedsLogin is set.
const (
	User     = "plant"
	password = "hunter2"
)

// Options describe a cluster of Apache Kafka.
type Options struct {
	// Servers is 1 by default. The first server is also the controller.
	Servers int
	// Settings are further lines of server.properties.
	Settings []string
	// NeedsLogin makes the sinks log in with SCRAM, and gives them no permission.
	NeedsLogin bool
	// Environment has further variables for Java.
	Environment []string
}

// Apache is a cluster of real processes.
type Apache struct {
	Servers []*Process
	// CAFile has the authority of the servers' certificate.
	CAFile string

	t       testing.TB
	options Options
	jars    string
}

// Process is one server of Apache Kafka.
type Process struct {
	// Plain and TLS are the ways of the sinks to the server.
	Plain, TLS *slowline.Line

	cluster *Apache
	// direct is the address for the test itself, which needs no login.
	direct, dir string
	cmd         *exec.Cmd
	ended       chan struct{}
}

// StartApache returns a cluster that runs until the test ends. It skips the test if a program is missing.
func StartApache(t testing.TB, o Options) *Apache {
	t.Helper()
	RequireKcat(t)
	a := &Apache{t: t, options: o, jars: os.Getenv("KAFKA_JARS")}
	if _, err := exec.LookPath("java"); err != nil {
		t.Skip("java is not installed")
	} else if _, err := os.Stat(a.jars); err != nil {
		t.Skip(`Apache Kafka is not installed; "make sinks" fetches it with Maven, and sets KAFKA_JARS`)
	}
	ca, keyStore := certtest.NewCA(), filepath.Join(t.TempDir(), "server.pem")
	certificate := ca.Issue("kafka", certtest.Hosts("127.0.0.1"))
	a.must(os.WriteFile(keyStore, slices.Concat(certificate.KeyPEM, certificate.PEM), 0o600))
	a.CAFile = ca.File(t)
	controller := a.takeAddress()
	for id := 1; id <= cmp.Or(o.Servers, 1); id++ {
		a.addServer(id, controller, keyStore)
	}
	Resume(a.Servers...)
	return a
}

func (a *Apache) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *Apache) takeAddress() string {
	address, err := machine.FreeAddress()
	a.must(err)
	return address
}

func (a *Apache) addServer(id int, controller, keyStore string) {
	plain, secure := a.takeAddress(), a.takeAddress()
	p := &Process{Plain: slowline.Open(a.t, plain), TLS: slowline.Open(a.t, secure), cluster: a, direct: a.takeAddress(), dir: a.t.TempDir()}
	roles, listeners := "broker", fmt.Sprintf("PLAIN://%s,TLS://%s,DIRECT://%s", plain, secure, p.direct)
	if id == 1 {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+controller
	}
	protocols, settings := "PLAIN:PLAINTEXT,TLS:SSL", a.options.Settings
	if a.options.NeedsLogin {
		const module = ".scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"
		protocols, settings = "PLAIN:SASL_PLAINTEXT,TLS:SASL_SSL", append(settings,
			"sasl.enabled.mechanisms=SCRAM-SHA-512", "listener.name.plain"+module, "listener.name.tls"+module,
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	}
	lines := append([]string{
		fmt.Sprint("node.id=", id), "process.roles=" + roles, "listeners=" + listeners,
		fmt.Sprintf("advertised.listeners=PLAIN://%s,TLS://%s,DIRECT://%s", p.Plain.Address, p.TLS.Address, p.direct),
		"listener.security.protocol.map=DIRECT:PLAINTEXT,CONTROLLER:PLAINTEXT," + protocols,
		"controller.quorum.voters=1@" + controller, "controller.listener.names=CONTROLLER", "inter.broker.listener.name=DIRECT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + filepath.ToSlash(keyStore),
		"log.dirs=" + filepath.ToSlash(filepath.Join(p.dir, "data")), "log.cleaner.dedupe.buffer.size=8000000",
	}, settings...)
	a.must(os.WriteFile(p.findConfig(), []byte(strings.Join(lines, "\n")), 0o600))
	a.RunJava("", "kafka.tools.StorageTool", "format", "--cluster-id", "c2lua3Mtb2YtbXFhZG1pbg", "--config", p.findConfig(),
		"--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", User, password))
	a.t.Cleanup(p.Kill)
	a.Servers = append(a.Servers, p)
}

func (p *Process) findConfig() string { return filepath.Join(p.dir, "server.properties") }

func (a *Apache) newJava(args ...string) *exec.Cmd {
	// Without these options, Java would take a quarter of the memory, and spend a processor on optimizing.
	options := []string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(a.jars, "*")}
	cmd := exec.Command("java", append(options, args...)...)
	cmd.Env = append(os.Environ(), a.options.Environment...)
	return cmd
}

// RunJava runs a class from Kafka's jars.
func (a *Apache) RunJava(input string, args ...string) {
	a.t.Helper()
	cmd := a.newJava(args...)
	cmd.Stdin = strings.NewReader(input)
	if output, err := cmd.CombinedOutput(); err != nil {
		a.t.Fatalf("%s: %v: %s", args[0], err, output[max(len(output)-2000, 0):])
	}
}

// Resume starts servers that are not running, and waits until they serve.
func Resume(servers ...*Process) {
	for _, p := range servers {
		log, err := os.Create(filepath.Join(p.dir, "log"))
		p.cluster.must(err)
		p.cmd, p.ended = p.cluster.newJava("kafka.Kafka", p.findConfig()), make(chan struct{})
		p.cmd.Stdout, p.cmd.Stderr = log, log
		p.cluster.must(p.cmd.Start())
		go func() {
			defer close(p.ended)
			_ = p.cmd.Wait() // the test kills it
			log.Close()
		}()
	}
	for _, p := range servers {
		p.cluster.must(poll.Within(5*time.Minute, p.checkStart))
	}
}

func (p *Process) checkStart() error {
	log, _ := os.ReadFile(filepath.Join(p.dir, "log")) // an error only delays the result
	if strings.Contains(string(log), "Kafka Server started") {
		return nil
	}
	err := fmt.Errorf("the Kafka server has not started: %s", log[max(len(log)-2000, 0):])
	select {
	case <-p.ended:
		p.cluster.must(err)
	default:
	}
	return err
}

// Kill ends a server as a crash does.
func (p *Process) Kill() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill() // it may have ended
		<-p.ended
	}
}

// Signal sends a signal to the server.
func (p *Process) Signal(s os.Signal) { p.cluster.must(p.cmd.Process.Signal(s)) }

// Direct returns the address of the first server for programs that do not log in.
func (a *Apache) Direct() string { return a.Servers[0].direct }

// ListSettings returns the arguments of "sink add" that lead to the cluster.
func (a *Apache) ListSettings(usesTLS bool) []string {
	var seeds []string
	for _, p := range a.Servers {
		seeds = append(seeds, p.ChooseLine(usesTLS).Address)
	}
	address := strings.Join(seeds, ",")
	if a.options.NeedsLogin {
		address = User + ":" + password + "@" + address + "?sasl=scram-sha-512"
	}
	if usesTLS {
		return []string{"type=kafka", "url=kafkas://" + address, "ca-file=" + a.CAFile}
	}
	return []string{"type=kafka", "url=kafka://" + address}
}

// ChooseLine returns one of the two lines.
func (p *Process) ChooseLine(usesTLS bool) *slowline.Line {
	if usesTLS {
		return p.TLS
	}
	return p.Plain
}

// ReadTopic returns all records of a topic. Those of each partition are in their order.
func (a *Apache) ReadTopic(t testing.TB, topic string) []Record {
	t.Helper()
	return readTopic(t, a.Direct(), topic)
}
