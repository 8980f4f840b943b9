package workers

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/rogpeppe/go-internal/testscript"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// gatedJob begins with a file in started/, and ends with a line in done when the file go exists.
const gatedJob = `job=$(cat)
mkdir -p started && echo $$ > "started/$job.$JOB_ATTEMPT"
until [ -e go ]; do sleep 0.1; done
echo "$job" >> done
`

var shellWorker = regexp.MustCompile("(?s)as `./invoice.sh`.*?```sh\n(.*?)```.*?```sh\n(.*?)```")

// TestGroupWork runs "mqadmin group work" against two nodes. Each script has its own group.
func TestGroupWork(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts two brokers; not with -short")
	}
	page, err := os.ReadFile("../../../docs/guides/workers.md")
	must(t, err)
	guide := shellWorker.FindStringSubmatch(string(page))
	if guide == nil {
		t.Fatal("the guide has no worker in the shell")
	}
	s := &commandScripts{t: t, pair: startPair(t), files: map[string]string{"slow.sh": gatedJob, "invoice.sh": guide[1], "guide.sh": "exec " + guide[2]}}
	t.Run("running", func(t *testing.T) { s.run(t, "testdata/command") })
	t.Run("restarting", func(t *testing.T) { s.run(t, "testdata/restart") })
}

type commandScripts struct {
	t     *testing.T // lasts as long as the pair
	pair  *pair
	files map[string]string // are in the directory of each script
}

func (s *commandScripts) run(t *testing.T, dir string) {
	testscript.Run(t, testscript.Params{
		Dir: dir, RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", clustertest.Bin()+string(os.PathListSeparator)+env.Getenv("PATH"))
			env.Setenv("MQADMIN_SOCKET", s.pair.nodes[0].Socket())
			env.Setenv("NODE2", s.pair.nodes[1].Name)
			env.Setenv("SOCKET2", s.pair.nodes[1].Socket())
			for name, text := range s.files {
				must(t, os.WriteFile(env.WorkDir+"/"+name, []byte(text), 0o600))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"publish": s.publish, "noise": writeNoise, "signal": signalWorker, "until": repeatUntil, "figures": s.awaitFigures, "restart": s.restart,
		},
	})
}

// publish is "publish TOPIC JOB...". It uses QoS 2 and both nodes in turn. The job @FILE is the content of a file.
func (s *commandScripts) publish(ts *testscript.TestScript, _ bool, args []string) {
	for i, job := range args[1:] {
		if file, ok := strings.CutPrefix(job, "@"); ok {
			job = ts.ReadFile(file)
		}
		_, err := s.pair.producers[i%2].Publish(s.t.Context(), &paho.Publish{Topic: args[0], QoS: 2, Payload: []byte(job)})
		ts.Check(err)
	}
}

// writeNoise is "noise FILE BYTES".
func writeNoise(ts *testscript.TestScript, _ bool, args []string) {
	size, err := strconv.Atoi(args[1])
	ts.Check(err)
	noise := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(noise)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), noise, 0o600))
}

// signalWorker is "signal TERM|KILL", for the latest command in the background.
func signalWorker(ts *testscript.TestScript, _ bool, args []string) {
	all := ts.BackgroundCmds()
	ts.Check(all[len(all)-1].Process.Signal(map[string]syscall.Signal{"TERM": syscall.SIGTERM, "KILL": syscall.SIGKILL}[args[0]]))
}

func awaitInScript(ts *testscript.TestScript, check func() error) {
	if err := poll.Within(patience, check); err != nil {
		os.WriteFile(ts.MkAbs("go"), nil, 0o600) // a worker would otherwise wait for its jobs for ever
		ts.Fatalf("%v", err)
	}
}

// repeatUntil is "until LINE", which runs a line of the shell until it succeeds.
func repeatUntil(ts *testscript.TestScript, _ bool, args []string) {
	awaitInScript(ts, func() error { return ts.Exec("sh", "-c", args[0]) })
}

// awaitFigures is "figures GROUP NAME=PATTERN...". It names all figures that are not 0, in the order of describeFigures.
func (s *commandScripts) awaitFigures(ts *testscript.TestScript, _ bool, args []string) {
	awaitInScript(ts, func() error {
		list, err := s.pair.groups.ShowGroups(s.t.Context(), &pb.ShowGroupsRequest{Name: args[0]})
		if err != nil || len(list.GetGroups()) != 1 || len(list.GetFailures()) > 0 {
			return errors.Join(fmt.Errorf("showing the group: %v", list), err)
		}
		if got := describeFigures(list.GetGroups()[0]); !regexp.MustCompile("^" + strings.Join(args[1:], " ") + "$").MatchString(got) {
			return fmt.Errorf("the figures are %s", got)
		}
		return nil
	})
}

func describeFigures(g *pb.Group) string {
	all := fmt.Sprintf("members=%d waiting=%d in_flight=%d completed=%d dead=%d",
		g.GetMembers(), g.GetWaiting()+g.GetRetrying(), g.GetInFlight(), g.GetCompleted(), g.GetDead())
	return strings.Join(slices.DeleteFunc(strings.Fields(all), func(f string) bool { return strings.HasSuffix(f, "=0") }), " ")
}

// restart is "restart stop|kill", for the second node.
func (s *commandScripts) restart(ts *testscript.TestScript, _ bool, args []string) {
	n := s.pair.nodes[1]
	if args[0] == "kill" {
		n.Kill()
	} else {
		ts.Check(n.Stop(patience))
	}
	ts.Check(n.Start(s.t.Context()))
	awaitInScript(ts, func() error {
		return clustertest.CheckCopies(s.t.Context(), clustertest.CopyCurrent, s.pair.nodes[:]...)
	})
	s.pair.producers[1] = s.pair.connectProducer(s.t, n)
}
