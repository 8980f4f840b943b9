package sso

import (
	"net/url"
	"testing"

	"golang.org/x/oauth2"
)

func TestPromptForAnotherAccountKeepsTheConsent(t *testing.T) {
	for host, want := range map[string]string{
		"accounts.google.com": "select_account consent", "login.microsoftonline.com": "select_account", "id.example.org": "login consent",
	} {
		c := Config{Issuer: "https://" + host, Scopes: []string{"openid", "offline_access"}}
		page, err := url.Parse(new(oauth2.Config).AuthCodeURL("state", c.askForChoice()))
		if err != nil || page.Query().Get("prompt") != want {
			t.Errorf("%s: got %v, want the prompt %q; error %v", host, page, want, err)
		}
	}
}
