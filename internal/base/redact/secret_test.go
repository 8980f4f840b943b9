package redact

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestSecretIsNeverPrinted(t *testing.T) {
	v := struct{ Password Secret }{"hush"}
	var out strings.Builder
	for _, verb := range []string{"%v", "%+v", "%#v", "%q", "%d"} {
		fmt.Fprintf(&out, verb, v)
	}
	json.NewEncoder(&out).Encode(v)
	slog.New(slog.NewTextHandler(&out, nil)).Info("settings", "all", v, "one", v.Password)
	fmt.Fprint(&out, Key("cookie: hush"), Endpoint("ann:hush@host/x"), Endpoint("http:/ann:hush@host"), Endpoint("host?token=hush"))
	if strings.Contains(out.String(), "hush") || v.Password.Reveal() != "hush" {
		t.Error(out.String())
	}
}
