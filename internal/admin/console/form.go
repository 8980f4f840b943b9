package console

import (
	"encoding/base64"
	"html/template"
	"strings"
)

// encodedSuffix ends the name of a form's field whose value is in Base64.
const encodedSuffix = "64"

// hiddenField returns a hidden field with a name that a client has chosen. Browsers change line breaks and
// NUL in the values of fields, so such names are sent in Base64.
func hiddenField(field, value string) template.HTML {
	if strings.ContainsAny(value, "\r\n\x00") {
		field, value = field+encodedSuffix, base64.RawURLEncoding.EncodeToString([]byte(value))
	}
	return template.HTML(`<input type="hidden" name="` + field + `" value="` + template.HTMLEscapeString(value) + `">`)
}

// formText returns the value of a field that hiddenField or a user has filled in.
func (r *request) formText(field string) string {
	if b, err := base64.RawURLEncoding.DecodeString(r.PostForm.Get(field + encodedSuffix)); err == nil && len(b) > 0 {
		return string(b)
	}
	return r.PostForm.Get(field)
}
