package groupspec

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func declareWithDefaults(t *testing.T, text *Text, former *groupinfo.Declaration) *groupinfo.Declaration {
	t.Helper()
	given, err := text.Parse()
	if err != nil {
		t.Fatal(err)
	}
	d, err := Apply(groupinfo.NewDeclaration(groupinfo.Key{Name: "billing", Filter: "jobs"}), given)
	if err != nil {
		t.Fatal(err)
	}
	FillDefaults(&d, given, former)
	return &d
}

func TestDefaultsKeepJobsAndExportsKeepTheirMeaning(t *testing.T) {
	const keeping = ", unconfirmed dead"
	for name, c := range map[string]struct {
		given  *Text
		former *groupinfo.Declaration
		want   string
	}{
		"new":             {newText(), nil, ", retry_delay 1s" + keeping},
		"short pauses":    {newText("max_retry_delay=200ms"), nil, ", retry_delay 200ms, max_retry_delay 200ms" + keeping},
		"turned off":      {newText("retry_delay=0", "unconfirmed=complete"), nil, ""},
		"may be deleted":  {newText("unconfirmed_overflow=drop_old"), nil, ", retry_delay 1s" + keeping + ", unconfirmed_overflow drop_old"},
		"export of 0.6":   {newText(), &groupinfo.Declaration{}, ""},
		"key was deleted": {newText(), declareWithDefaults(t, newText("retry_delay=5s"), nil), ", retry_delay 1s" + keeping},
	} {
		d := declareWithDefaults(t, c.given, c.former)
		if got := Format(ToProto(d)).String(); got != "overflow refuse, delivery_limit 20"+c.want {
			t.Errorf("%s: the settings are %s", name, got)
		}
		if again := declareWithDefaults(t, c.given, d); *again != *d {
			t.Errorf("%s: a second apply changes %+v to %+v", name, d, again)
		}
		if copied := declareWithDefaults(t, FormatForManifest(ToProto(d)), nil); *copied != *d {
			t.Errorf("%s: the export of %+v declares %+v", name, d, copied)
		}
	}
}
