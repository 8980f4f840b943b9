package workers

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	fastJob = 5 * time.Millisecond
	slowJob = 2 * time.Second
)

type library struct {
	name     string
	language language
	file     string
	version  int
	loop     string
}

var libraries = []library{
	{"loop_forever-3.1.1", python, "testdata/worker.py", 4, "loop_forever"},
	{"loop_forever-5", python, "testdata/worker.py", 5, "loop_forever"},
	{"loop_start-3.1.1", python, "testdata/worker.py", 4, "loop_start"},
	{"loop_start-5", python, "testdata/worker.py", 5, "loop_start"},
	{"MQTT.js", javaScript, "testdata/worker.js", 4, ""},
	{"paho.golang", golang, "", 5, ""},
}

type scenario struct {
	name     string
	run      func(*testing.T, testCase)
	jobTimes []time.Duration
}

// The longest scenarios come first, so that none of their cases runs alone at the end.
var scenarios = []scenario{
	{"outage", testOutage, []time.Duration{slowJob, fastJob}},
	{"speedup", testSpeedup, []time.Duration{slowJob}},
	{"deploy", testDeployments, []time.Duration{slowJob, fastJob}},
	{"kill", testKills, []time.Duration{slowJob, fastJob}},
}

// sample has the cases that run without -all. Each library is interrupted at QoS 2, where jobs can be lost.
var sample = []string{
	"outage/loop_start-5/qos2/durable/2s",
	"outage/MQTT.js/qos1/clean/5ms",
	"outage/paho.golang/qos2/clean/5ms",
	"speedup/loop_forever-3.1.1/qos1/clean/2s",
	"speedup/paho.golang/qos2/durable/2s",
	"deploy/loop_forever-3.1.1/qos2/durable/2s",
	"deploy/loop_start-3.1.1/qos2/clean/2s",
	"deploy/loop_start-5/qos1/durable/5ms",
	"deploy/MQTT.js/qos2/durable/5ms",
	"deploy/paho.golang/qos2/durable/2s",
	"kill/loop_forever-5/qos2/clean/5ms",
	"kill/loop_forever-3.1.1/qos1/clean/5ms",
	"kill/loop_start-5/qos2/durable/2s",
	"kill/MQTT.js/qos1/durable/2s",
	"kill/paho.golang/qos1/clean/5ms",
}

type testCase struct {
	number    int
	scenario  scenario
	library   library
	qos       byte
	isDurable bool
	jobTime   time.Duration

	pair     *pair
	runtimes *runtimes
}

func (c testCase) formatName() string {
	session := "clean"
	if c.isDurable {
		session = "durable"
	}
	return fmt.Sprintf("%s/%s/qos%d/%s/%v", c.scenario.name, c.library.name, c.qos, session, c.jobTime)
}

// chooseCount returns the number of jobs that suits the job time.
func (c testCase) chooseCount(slow, fast int) int {
	if c.jobTime == slowJob {
		return slow
	}
	return fast
}

func listCases() (cases []testCase) {
	for _, s := range scenarios {
		for _, l := range libraries {
			for _, jobTime := range s.jobTimes {
				for _, qos := range []byte{1, 2} {
					for _, isDurable := range []bool{false, true} {
						cases = append(cases, testCase{number: len(cases), scenario: s, library: l, qos: qos, isDurable: isDurable, jobTime: jobTime})
					}
				}
			}
		}
	}
	return cases
}

// TestSystemWorkers runs the matrix. To repeat one case, pass -all and its name in -run.
func TestSystemWorkers(t *testing.T) {
	t.Parallel()
	cases := listCases()
	if !*runsAll {
		cases = slices.DeleteFunc(cases, func(c testCase) bool { return !slices.Contains(sample, c.formatName()) })
		if len(cases) != len(sample) {
			t.Fatalf("only %d of the %d cases in the sample exist", len(cases), len(sample))
		}
	}
	runtimes := findRuntimes(t)
	pair := startPair(t)
	var tests []subtest
	for _, c := range cases {
		c.pair, c.runtimes = pair, runtimes
		tests = append(tests, subtest{c.formatName(), func(t *testing.T) {
			runtimes.skipIfMissing(t, c.library.language)
			c.scenario.run(t, c)
		}})
	}
	runAtOnce(t, tests)
}
