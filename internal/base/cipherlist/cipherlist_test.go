package cipherlist

import (
	"crypto/tls"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSelect(t *testing.T) {
	const modern = "ECDHE-RSA-AES128-GCM-SHA256"
	for _, c := range []struct{ list, want, note string }{
		{"", "", ""},
		{"ecdhe-rsa-aes128-sha !aNULL @STRENGTH", "ECDHE-RSA-AES128-SHA", ""},
		{"ECDHE-RSA-AES128-CBC-SHA", "ECDHE-RSA-AES128-SHA", ""},
		{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", modern, ""},
		{modern + ":ECDHE-RSA-AES256-SHA384:DES-CBC3-SHA:RC4-SHA:kRSA", modern, "skipped: ECDHE-RSA-AES256-SHA384, DES-CBC3-SHA, RC4-SHA, kRSA"},
		{modern + "@SECLEVEL=2", modern, "skipped: @SECLEVEL=2"},
		{"AES128-GCM-SHA256", "AES128-GCM-SHA256", "needs them: AES128-GCM-SHA256"},
		{"!kRSA:AES128-SHA:" + modern, modern, ""},
		{"HIGH:-ALL:" + modern, modern, ""},
		{"HIGH:!SAH1", "", `unknown cipher suite "!SAH1"`},
		{"HIGH:!", "", "unknown cipher suite"},
		{"!aNULL", "", "none of the listed"},
	} {
		got, err := Select([]string{c.list})
		var names []string
		for _, id := range got.IDs {
			names = append(names, listNames(tls.CipherSuiteName(id))[0])
		}
		note := strings.Join(got.Warnings, "\n")
		if err != nil {
			note = err.Error()
		}
		if strings.Join(names, ":") != c.want || !strings.Contains(note, c.note) || c.note == "" && note != "" {
			t.Errorf("%s: %v, %q; want %s, %q", c.list, names, note, c.want, c.note)
		}
	}
}

// A list selects the same secure suites as in OpenSSL, and every name of OpenSSL is known.
func TestSystemListsMatchOpenSSL(t *testing.T) {
	if version, _ := exec.Command("openssl", "version").Output(); !strings.HasPrefix(string(version), "OpenSSL 3") {
		t.Skip("needs OpenSSL 3 (Debian package openssl)")
	}
	for _, list := range []string{
		"ALL:COMPLEMENTOFALL", "HIGH:!aNULL:!MD5:!RSA", "EECDH+AESGCM:EDH+AESGCM", "ECDH+aRSA:!SHA1:+AES256", "ALL:!SHA256:!SHA384:!SSLv3",
		"TLSv1.2:-ECDSA:CHACHA20", "AES128:!TLSv1", "ALL:!CBC",
	} {
		out, err := exec.Command("openssl", "ciphers", "-ciphersuites", "", list).Output()
		if err != nil {
			t.Fatalf("%s: %v", list, err)
		}
		byName, err := Select([]string{string(out)})
		if err != nil {
			t.Fatal(err)
		}
		want := slices.DeleteFunc(byName.IDs, func(id uint16) bool {
			return slices.ContainsFunc(tls.InsecureCipherSuites(), func(s *tls.CipherSuite) bool { return s.ID == id })
		})
		got, err := Select([]string{list})
		if d := cmp.Diff(want, got.IDs); err != nil || d != "" {
			t.Errorf("%s: %v\n%s", list, err, d)
		}
	}
}
