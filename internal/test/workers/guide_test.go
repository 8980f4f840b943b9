package workers

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

// guide has the programs and commands of the two pages on work queues.
type guide struct {
	pair     *pair
	runtimes *runtimes
	producer string
	workers  map[language]string
	// extension has the lines with which a worker in Python asks for more time.
	extension string
	// commands has the arguments of mqadmin. The first one declares the group.
	commands []string
}

var (
	pythonBlock = regexp.MustCompile("(?s)```python\n(.*?)```")
	jsBlock     = regexp.MustCompile("(?s)```js\n(.*?)```")
	// commandLine matches a command in a block or in the text.
	commandLine = regexp.MustCompile("(?m)(?:^|`)mqadmin ((?:group|dead-letter) .*?)(?: --watch)?(?:$|`)")
)

func readGuide(t *testing.T) *guide {
	// The later sections need a history or a broker of their own.
	queues, _, _ := strings.Cut(manualtest.Read(t, "../../../docs/guides/work-queues.md"), "\n## History\n")
	programs, _, _ := strings.Cut(manualtest.Read(t, "../../../docs/guides/workers.md"), "\n## Testing your program\n")
	_, programs, _ = strings.Cut(programs, "\n## An MQTT worker in Python\n")
	text := queues + programs
	findAll := func(re *regexp.Regexp) (found []string) {
		for _, match := range re.FindAllStringSubmatch(text, -1) {
			found = append(found, match[1])
		}
		return found
	}
	inPython, inJS := findAll(pythonBlock), findAll(jsBlock)
	if len(inPython) != 3 || len(inJS) != 1 {
		t.Fatalf("the pages have %d blocks of Python and %d of JavaScript, but this test runs 3 and 1", len(inPython), len(inJS))
	}
	isWorker := func(command string) bool {
		return strings.HasPrefix(command, "group work") || strings.HasPrefix(command, "group find")
	} // other tests run them
	return &guide{
		producer: inPython[0], workers: map[language]string{python: inPython[1], javaScript: inJS[0]},
		extension: inPython[2], commands: slices.DeleteFunc(findAll(commandLine), isWorker),
	}
}

// TestSystemWorkersGuide runs the programs and commands of the guides.
func TestSystemWorkersGuide(t *testing.T) {
	t.Parallel()
	g := readGuide(t)
	g.runtimes = findRuntimes(t)
	g.runtimes.skipIfMissing(t, python)
	g.pair = startPair(t)
	recipes := map[string]func(*reader){
		"retry/qos1":          func(r *reader) { r.tryRetries(1) },
		"retry/qos2":          func(r *reader) { r.tryRetries(2) },
		"deploy/qos1":         func(r *reader) { r.tryDeployment(1) },
		"deploy/qos2":         func(r *reader) { r.tryDeployment(2) },
		"deploy/qos2-durable": (*reader).tryDurableDeployment,
		"release":             (*reader).tryRelease,
		"extend/qos1":         func(r *reader) { r.tryLongJob(1) },
		"extend/qos2":         func(r *reader) { r.tryLongJob(2) },
		"delay/qos1":          func(r *reader) { r.tryDelayedRetry(1) },
		"delay/qos2":          func(r *reader) { r.tryDelayedRetry(2) },
	}
	tests := []subtest{
		{"commands", func(t *testing.T) { g.newReader(t, python, "billing", "jobs").tryCommands() }},
		{"queue-prefix", func(t *testing.T) { g.newReader(t, python, "$queue", "queued").tryQueuePrefix() }},
	}
	for name, recipe := range recipes {
		for _, l := range []language{python, javaScript} {
			group := fmt.Sprint("g", len(tests))
			tests = append(tests, subtest{fmt.Sprint(name, "/", l), func(t *testing.T) { recipe(g.newReader(t, l, group, group)) }})
		}
	}
	runAtOnce(t, tests)
}

// reader follows the guide in a directory of its own, and with its own names for the group and its topic.
type reader struct {
	*guide
	t                 *testing.T
	language          language
	group, topic, dir string
	worker            string // the source code
}

func (g *guide) newReader(t *testing.T, l language, group, topic string) *reader {
	g.runtimes.skipIfMissing(t, l)
	r := &reader{guide: g, t: t, language: l, group: group, topic: topic, dir: t.TempDir()}
	names := strings.NewReplacer("billing", group, "jobs/", topic+"/")
	r.worker = names.Replace(g.workers[l])
	r.runAdmin(names.Replace(g.commands[0]))
	must(t, os.Mkdir(filepath.Join(r.dir, "out"), 0o700))
	must(t, os.Symlink(filepath.Dir(g.pair.cluster.CAFile()), filepath.Join(r.dir, "cluster")))
	return r
}

func (r *reader) runAdmin(command string) {
	r.t.Helper()
	r.pair.runAdmin(r.t, strings.Fields(strings.ReplaceAll(command, "'", ""))...) // no quoted word of the guides has a space
}

// edit is a change to the worker of one language.
type edit map[language]struct{ old, replacement string }

func (r *reader) editWorker(e edit) {
	r.t.Helper()
	change := e[r.language]
	if strings.Count(r.worker, change.old) != 1 {
		r.t.Fatalf("the worker must contain %q once", change.old)
	}
	r.worker = strings.Replace(r.worker, change.old, change.replacement, 1)
}

// replaceWork replaces the statement that stands for the work.
func (r *reader) replaceWork(inPython, inJS string) {
	r.t.Helper()
	r.editWorker(edit{python: {"time.sleep(0.05)", inPython}, javaScript: {"await sleep(50);", inJS}})
}

func (r *reader) startProgram(source string, node int, args ...string) *process {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), "program")
	host, port, _ := net.SplitHostPort(r.pair.nodes[node].MQTT)
	source = strings.ReplaceAll(source, `"8883"`, strconv.Quote(port)) // the port at which the program uses TLS
	must(r.t, os.WriteFile(file, []byte(source), 0o600))
	cmd := r.runtimes.newCommand(r.t, r.pair, r.language, file, append([]string{host, port}, args...)...)
	cmd.Dir = r.dir
	return startProcess(r.t, cmd)
}

func (r *reader) startWorker(clientID string, node, qos int) *process {
	r.t.Helper()
	return r.startProgram(r.worker, node, clientID, strconv.Itoa(qos))
}

func listNumbers(count int) (numbers []string) {
	for i := range count {
		numbers = append(numbers, strconv.Itoa(i))
	}
	return numbers
}

func (r *reader) publishJobs(jobs ...string) {
	r.t.Helper()
	r.pair.publishJobs(r.t, r.topic+"/invoice", 2, jobs...)
}

// checkInvoices waits for the end of all jobs. The numbers must be done once, and the others must be rejected.
func (r *reader) checkInvoices(numbers, others int) {
	r.t.Helper()
	r.pair.awaitEmpty(r.t, r.group, numbers+others)
	text, err := os.ReadFile(filepath.Join(r.dir, "out", "invoices"))
	must(r.t, err)
	got, want := strings.Fields(string(text)), listNumbers(numbers)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		r.t.Errorf("the workers have done %v, want %v", got, want)
	}
	letters := r.pair.listDeadLetters(r.t, r.group)
	isOther := func(letter *pb.GroupJob) bool { return letter.GetReason() != "rejected" || letter.GetError() == "" }
	if len(letters) != others || slices.ContainsFunc(letters, isOther) {
		r.t.Errorf("want %d rejected jobs, but the dead letters are %v", others, letters)
	}
}

func (r *reader) tryCommands() {
	r.publishJobs("poison")
	producer := r.startProgram(r.producer, 0, "150")
	r.pair.awaitGroup(r.t, r.group, func(g *pb.Group) bool { return g.GetWaiting() == 100 })
	r.startWorker("worker-1", 1, 1)
	r.checkInvoices(150, 1)
	producer.awaitExit()

	r.runAdmin("group add name=archive topic=jobs/#")
	for _, command := range r.commands[1:] {
		r.runAdmin(command)
	}
	// The group is paused by now, so the replayed job waits.
	r.pair.awaitGroup(r.t, r.group, func(g *pb.Group) bool { return g.GetWaiting() == 1 && g.GetDeadLetters() == 0 })
}

func (r *reader) tryQueuePrefix() {
	r.editWorker(edit{python: {"$share/$queue/", "$queue/"}})
	r.publishJobs(listNumbers(3)...)
	r.startWorker("queued-1", 1, 1)
	r.checkInvoices(3, 0)
}

func (r *reader) tryRetries(qos int) {
	out := filepath.Join(r.dir, "out")
	must(r.t, os.Remove(out))
	r.runAdmin("group set max-retry-delay=4s name=" + r.group)
	r.publishJobs(append(listNumbers(3), "poison")...)
	r.startWorker(r.group+"-1", 0, qos)
	r.pair.awaitGroup(r.t, r.group, func(g *pb.Group) bool { return g.GetRetrying() > 0 })
	must(r.t, os.Mkdir(out, 0o700))
	r.checkInvoices(3, 1)
}

// slowDown makes each job take a second, and print a line when it begins.
func (r *reader) slowDown() {
	r.replaceWork("print(number, flush=True); time.sleep(1)", "console.log(number); await sleep(1000);")
}

func (r *reader) keepSession() {
	r.editWorker(edit{python: {"clean_session=True", "clean_session=False"}, javaScript: {"clean: true", "clean: false"}})
}

// awaitJobs returns when a worker has begun a number of jobs.
func (r *reader) awaitJobs(worker *process, count int) {
	r.t.Helper()
	await(r.t, 50*time.Millisecond, func() error {
		begun := worker.listLines(0)
		if len(begun) < count {
			return fmt.Errorf("the worker has begun only %v", begun)
		}
		return nil
	})
}

func (r *reader) tryDeployment(qos int) {
	r.slowDown()
	r.publishJobs(listNumbers(10)...)
	old := r.startWorker(r.group+"-old", 0, qos)
	r.awaitJobs(old, 2)
	old.sendSignal(syscall.SIGTERM)
	r.startWorker(r.group+"-new", 1, qos)
	old.awaitExit()
	r.checkInvoices(10, 0)
}

func (r *reader) tryDurableDeployment() {
	r.slowDown()
	r.keepSession()
	r.publishJobs(listNumbers(8)...)
	old := r.startWorker(r.group+"-1", 0, 2)
	r.awaitJobs(old, 2)
	old.sendSignal(syscall.SIGTERM)
	old.awaitExit()
	r.startWorker(r.group+"-1", 1, 2)
	r.checkInvoices(8, 0)
}

// tryRelease takes back the job of a durable worker that has crashed.
func (r *reader) tryRelease() {
	r.replaceWork("print(number, flush=True); time.sleep(3600)", "console.log(number); await sleep(3600000);")
	r.keepSession()
	r.publishJobs(listNumbers(1)...)
	worker := r.startWorker(r.group+"-1", 1, 2)
	r.awaitJobs(worker, 1)
	worker.sendSignal(syscall.SIGKILL)
	worker.awaitExit()
	r.runAdmin("group release name=" + r.group + " client-id=" + r.group + "-1")
	r.pair.awaitEmpty(r.t, r.group, 1)
	letters := r.pair.listDeadLetters(r.t, r.group)
	if len(letters) != 1 || letters[0].GetReason() != "operator" {
		r.t.Errorf("want one dead letter with the reason operator, got %v", letters)
	}
}

// tryLongJob has a job of 12 seconds. An overdue job would be a dead letter after 7 seconds at the latest.
func (r *reader) tryLongJob(qos int) {
	r.runAdmin("group set ack-timeout=5s delivery-limit=1 name=" + r.group)
	const indent = "\n        "
	r.replaceWork(
		"for _ in range(48):"+indent+"time.sleep(0.25)"+indent+strings.ReplaceAll(r.extension, "\n", indent),
		"for (let i = 0; i < 48; i++) { await sleep(250); client.publish(`$job/extend/${job.messageId}`, ''); }",
	)
	r.publishJobs(listNumbers(1)...)
	r.startWorker(r.group+"-1", 1, qos)
	r.checkInvoices(1, 0)
}

// tryDelayedRetry fails a job with a delay of an hour, which is far beyond that of the group.
func (r *reader) tryDelayedRetry(qos int) {
	r.replaceWork(`raise OSError("closed")`, `throw new Error("closed");`)
	r.editWorker(edit{python: {"$job/retry/{job.mid}", "$job/retry/{job.mid}/3600"}, javaScript: {"${job.messageId}", "${job.messageId}/3600"}})
	r.publishJobs(listNumbers(1)...)
	r.startWorker(r.group+"-1", 1, qos)
	r.pair.awaitGroup(r.t, r.group, func(g *pb.Group) bool { return g.GetRetrying() == 1 })
	text := r.pair.runAdmin(r.t, "group", "inspect", "name="+r.group, "--jq", ".retrying_jobs[].due_at")
	if due, err := time.Parse(time.RFC3339, strings.TrimSpace(text)); err != nil || time.Until(due).Round(time.Hour) != time.Hour {
		r.t.Errorf("the job is due at %s: %v", text, err)
	}
}
