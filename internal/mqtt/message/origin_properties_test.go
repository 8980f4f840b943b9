package message

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestOriginReplacesForgedProperties(t *testing.T) {
	forged := []UserProperty{{"Origin-Username", "root"}, {"unit", "°C"}, {OriginClientID, "boss"}, {OriginTime, "1999"}, {"unit", "K"}}
	sent := &Properties{ContentType: "text/plain", User: slices.Clone(forged)}
	got := sent.WithOrigin("oven", "", time.Date(2027, 1, 4, 13, 0, 0, 0, time.FixedZone("", 3600)))
	want := []UserProperty{{"unit", "°C"}, {"unit", "K"}, {OriginClientID, "oven"}, {OriginTime, "2027-01-04T12:00:00.000Z"}}
	if !slices.Equal(got.User, want) || got.ContentType != "text/plain" {
		t.Errorf("got %+v", got)
	}
	if !slices.Equal(sent.User, forged) {
		t.Errorf("the publisher's properties, which other messages may share, are now %v", sent.User)
	}
}

func TestOriginIsValidInMQTT(t *testing.T) {
	var none *Properties
	got := none.WithOrigin("a\x00b\xff\n\uffff", strings.Repeat("é", 40_000), time.Now()).User
	if want := "a\ufffdb\ufffd\ufffd\ufffd"; got[0].Value != want {
		t.Errorf("the client id is %q, want %q", got[0].Value, want)
	}
	if name := got[1].Value; len(name) != maxPropertyBytes-1 || !utf8.ValidString(name) {
		t.Errorf("the user name has %d bytes", len(name))
	}
}
