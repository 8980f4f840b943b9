package usercmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestSavedFormsOfADeviceFileAreEqual(t *testing.T) {
	for _, text := range []string{
		"name,password,client_id\na:1,\"p,;q\",c\nb,,\n",
		"\ufeffUser name;Password;Client ID\r\na:1;\"p,;q\";c\r\n;;\r\nb;;\r\n",
		"sep=;\nThe \"new\" devices;;\n\nName;;\nPASSWORD;Room;NAME;Client-Id;\n\"p,;q\";7; a:1 ;c;\n;8;b;;\n",
		"name\tpassword\tclient_id\na:1\tp,;q\tc\nname\tpassword\tclient_id\nb\t\t",
	} {
		devices, _, err := readDevices([]byte(text))
		for i := range devices {
			devices[i].line = 0
		}
		if got := fmt.Sprint(devices, err); got != "[{0 a:1 p,;q c} {0 b  }] <nil>" {
			t.Errorf("%q gives %s", text, got)
		}
	}
}

func TestMistakesInADeviceFileAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"a,secret\n":                      "no row names the columns",
		"name,user\na,b\n":                "line 1: the columns",
		"title\n\nname,password\n,secret": "line 4: the name is empty",
		"name,password\na,secret,more\n":  "line 2: the row has more cells",
		"name,password\na;b\n":            "line 2: the row has fewer cells",
		"name,password\na,secret \n":      "line 2: the password begins or ends",
		"name,password\na,\"secret\n":     "line 2",
		"name\na\nb\n a\n":                "line 4: this device repeats the one in line 2",
		"name\n8.61234E+14\n":             "line 2: a spreadsheet has rounded",
		"name\nk\xfcche\n":                "not text in UTF-8",
	} {
		if _, _, err := readDevices([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
