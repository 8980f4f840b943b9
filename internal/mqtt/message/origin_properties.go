package message

import (
	"slices"
	"strings"
	"time"
	"unicode"
)

// The user properties that the broker adds on the topics of the setting origin_properties.
const (
	OriginClientID = "origin-client-id"
	OriginUsername = "origin-username"
	OriginTime     = "origin-time"
)

const (
	// originTimeLayout is RFC 3339 with a fixed width, so that the texts sort like the times.
	originTimeLayout = "2006-01-02T15:04:05.000Z07:00"
	// maxPropertyBytes is the limit of a string in MQTT.
	maxPropertyBytes = 65535
)

// IsOrigin reports whether u has one of the three names. It ignores letter case, as many receivers of headers do.
func (u UserProperty) IsOrigin() bool {
	return strings.EqualFold(u.Name, OriginClientID) || strings.EqualFold(u.Name, OriginUsername) || strings.EqualFold(u.Name, OriginTime)
}

// HasOrigin reports whether WithoutOrigin would remove a property. p may be nil.
func (p *Properties) HasOrigin() bool {
	return p != nil && slices.ContainsFunc(p.User, UserProperty.IsOrigin)
}

// WithoutOrigin returns the other properties. It does not change p, which may be nil.
func (p *Properties) WithoutOrigin() *Properties {
	if !p.HasOrigin() {
		return p
	}
	rest := *p
	rest.User = slices.DeleteFunc(slices.Clone(p.User), UserProperty.IsOrigin)
	return &rest
}

// WithOrigin returns a copy of p that names a publisher, and no other. p may be nil. username is empty for an anonymous client.
func (p *Properties) WithOrigin(clientID, username string, at time.Time) *Properties {
	var all Properties
	if p != nil {
		all = *p.WithoutOrigin()
	}
	all.User = append(make([]UserProperty, 0, len(all.User)+3), all.User...)
	all.User = append(all.User, UserProperty{OriginClientID, toPropertyValue(clientID)})
	if username != "" {
		all.User = append(all.User, UserProperty{OriginUsername, toPropertyValue(username)})
	}
	all.User = append(all.User, UserProperty{OriginTime, at.UTC().Format(originTimeLayout)})
	return &all
}

// toPropertyValue replaces the characters for which a subscriber may close its connection (MQTT 5.0 §1.5.4). A name from a plugin
// or a certificate can have any bytes.
func toPropertyValue(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, r) {
			return unicode.ReplacementChar
		}
		return r
	}, name)
	if len(name) > maxPropertyBytes {
		return strings.ToValidUTF8(name[:maxPropertyBytes], "")
	}
	return name
}
