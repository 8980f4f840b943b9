package apikey

import (
	"strconv"
	"testing"
	"time"
)

func TestLogoutsAreBoundedAndNeverUndone(t *testing.T) {
	r, store, now := ring(func(c *Config) { c.MaxKeys = 2 })
	_, k, err := r.Create(t.Context(), Request{})
	if err != nil {
		t.Fatal(err)
	}
	login := func(i int) Login { return Login{k, strconv.Itoa(i), now.Add(time.Hour + time.Duration(i)*time.Second)} }
	for i := range 2 * maxLogouts {
		if r.IsLoggedOut(login(i)) {
			t.Fatalf("login %d has ended too early", i)
		}
		if err := r.LogOut(t.Context(), login(i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 2 * maxLogouts {
		if !r.IsLoggedOut(login(i)) {
			t.Errorf("login %d is valid again", i)
		}
	}
	if len(store) != 1+maxLogouts {
		t.Errorf("the store has %d entries", len(store))
	}
	if _, _, err := r.Create(t.Context(), Request{}); err != nil {
		t.Errorf("logouts count as keys: %v", err)
	}
	*now = now.Add(2 * time.Hour)
	if err := r.LogOut(t.Context(), login(-1)); err != nil || len(store) != 3 {
		t.Errorf("%d entries remain after the others have expired: %v", len(store), err)
	}
}

func TestAddingAKeyAgain(t *testing.T) {
	r, _, now := ring(func(c *Config) { c.MaxKeys = 1 })
	for _, expires := range []time.Time{{}, {}, now.Add(time.Hour)} {
		secret, _, err := r.Create(t.Context(), Request{Secret: "the same secret", Expires: expires})
		if err != nil {
			t.Fatal(err)
		}
		if k, err := r.Check("", secret, Management); err != nil || !k.Expires.Equal(expires) {
			t.Errorf("%+v, %v", k, err)
		}
	}
}

func TestOnlyOneWriterOfAVersionSucceeds(t *testing.T) {
	r, store, now := ring(func(*Config) {})
	for _, step := range []struct {
		version int64
		text    string
		want    bool
	}{{1, "a", true}, {2, "b", true}, {2, "c", false}, {3, "d", true}, {2, "late", false}} {
		got, err := r.WriteNote(t.Context(), Note{Name: "n", Version: step.version, Text: step.text, Expires: now.Add(time.Hour)})
		if got != step.want || err != nil {
			t.Errorf("%+v: %v, %v", step, got, err)
		}
	}
	if version, text := r.ReadNote("n"); version != 3 || text != "d" {
		t.Errorf("read %d %q", version, text)
	}
	for i := range 2 * maxLogouts {
		if _, err := r.WriteNote(t.Context(), Note{Name: strconv.Itoa(i), Version: 1, Expires: now.Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
	}
	if len(store) != maxLogouts {
		t.Errorf("one holder has %d records", len(store))
	}
}
