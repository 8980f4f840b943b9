package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReport(t *testing.T) {
	const events = `
{"Action":"output","Package":"a","Test":"TestOne","Output":"    one_test.go:7: starting\n"}
{"Action":"output","Package":"a","Test":"TestOne","Output":"    one_test.go:9: needs root\n"}
{"Action":"skip","Package":"a","Test":"TestOne"}
{"Action":"output","Package":"a","Test":"TestTwo/x","Output":"        two_test.go:3: needs root\n"}
{"Action":"skip","Package":"a","Test":"TestTwo/x"}
{"Action":"pass","Package":"a","Test":"TestTwo","Elapsed":1.5}
{"Action":"skip","Package":"a","Test":"TestThree"}
{"Action":"fail","Package":"a","Test":"TestFour","Elapsed":2}
{"Action":"fail","Package":"a","Elapsed":4}
{"Action":"skip","Package":"without/tests"}
{"Action":"fail","Package":"github.com/mqadmin/mqadmin/does/not/compile"}
`
	const want = `
The slowest tests:
    2.0 s  a TestFour
    1.5 s  a TestTwo

Skipped, by reason:
      2  needs root
      1  no reason given

Failed:
  a TestFour
  does/not/compile

FAIL: 1 passed, 2 failed, 3 skipped
`
	r, err := readReport(strings.NewReader(events))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, r.String()); diff != "" {
		t.Errorf("the report (-want +got):\n%s", diff)
	}
}
