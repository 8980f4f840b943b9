package console

import (
	"encoding/base64"
	"html/template"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// encodedSuffix ends the name of a form's field whose value is in Base64.
	encodedSuffix = "64"
	// seenPrefix begins the names of the hidden fields that change whenever a page is rendered. update.js knows it too.
	seenPrefix = "seen_"
	// ceilingField has the numbers that the question of a form has announced, for admin.WithCeilings.
	ceilingField = seenPrefix + "counts"
	// sinceField and untilField have the period that a question has shown, and totalField the number of jobs in it.
	sinceField = seenPrefix + "since"
	untilField = seenPrefix + "until"
	totalField = seenPrefix + "total"
	// markField separates the work that a question has shown from later work. It has the mark of a client's queue, or a moment for a group.
	markField = seenPrefix + "mark"
	// arrivalsField has the number of messages that a group or a session had received when its question was made.
	arrivalsField = seenPrefix + "arrivals"
	// formerPrefix begins the name of the hidden field with the value that a setting had when the form was opened.
	formerPrefix = "former_"
)

// hiddenField returns a hidden field with a name that a client has chosen. Browsers change line breaks and
// NUL in the values of fields, and formText trims spaces, so such names are sent in Base64.
func hiddenField(field, value string) template.HTML {
	if strings.ContainsAny(value, "\r\n\x00") || strings.TrimSpace(value) != value {
		field, value = field+encodedSuffix, base64.RawURLEncoding.EncodeToString([]byte(value))
	}
	return template.HTML(`<input type="hidden" name="` + field + `" value="` + template.HTMLEscapeString(value) + `">`)
}

// announceCount returns a hidden field that keeps an action from exceeding one count of effect.Report.
func announceCount(key string, count int64) template.HTML {
	return hiddenField(ceilingField, key+"="+strconv.FormatInt(count, 10))
}

// announceMoment returns the hidden fields that limit an action to the jobs that a page has counted.
func announceMoment(counted time.Time, jobs int64) template.HTML {
	return hiddenField(untilField, formatMoment(counted)) + hiddenField(totalField, strconv.FormatInt(jobs, 10))
}

// formName is formText for a field that a link has filled in. It keeps the spaces of that name, which may be the very fault to find.
func (r *request) formName(field string) string {
	if linked := r.formText(formerPrefix + field); linked == r.PostForm.Get(field) {
		return linked
	}
	return r.formText(field)
}

// formText returns the exact value of a hiddenField, or what a user has typed without the spaces around it.
func (r *request) formText(field string) string {
	if b, err := base64.RawURLEncoding.DecodeString(r.PostForm.Get(field + encodedSuffix)); err == nil && len(b) > 0 {
		return string(b)
	}
	return strings.TrimSpace(r.PostForm.Get(field))
}

// refuseField returns an error that the page shows beside a field.
func refuseField(field, rule string) error { return &groupinfo.FieldError{Field: field, Rule: rule} }

// queryText returns a parameter of the address without the spaces around it.
func (r *request) queryText(name string) string { return strings.TrimSpace(r.URL.Query().Get(name)) }
