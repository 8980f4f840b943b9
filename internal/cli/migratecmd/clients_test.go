package migratecmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseClients(t *testing.T) {
	const header = "client_id,topic,qos\n"
	for text, want := range map[string]string{
		header + "a,x/#,1\n\"b,c\",$share/g/y,2\na,z,0\n": "a x/# 1;a z 0;b,c $share/g/y 2;",
		"QoS;Client ID;Topic\r\n;;\r\n1; a ;x\r\n":        "a x 1;",
		"a,x,1\n":              "the first line must name the columns",
		header:                 "the file names no client",
		header + "a,x\n":       "record on line 2",
		header + ",x,1\n":      "line 2: client_id",
		header + "a\x00,x,1\n": "line 2: client_id",
		header + "a,#/x,1\n":   "line 2: topic",
		header + "a,x,3\n":     "line 2: qos",
	} {
		var got strings.Builder
		list, err := parseClients([]byte(text), &options{from: fromMosquitto})
		for _, s := range list {
			for _, sub := range s.subs {
				fmt.Fprintf(&got, "%s %s %d;", s.id.ClientID, sub.Filter, sub.QoS)
			}
		}
		if got.String() != want && !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %q and %v, want %q", text, &got, err, want)
		}
	}
}
