package console

import (
	"net/http"
	"net/url"
)

// pageURL returns the address of a page. A parameter replaces an earlier one of the same name, and empty ones are left out.
func pageURL(page string, namesAndValues ...string) string {
	v := url.Values{}
	for i := 0; i+1 < len(namesAndValues); i += 2 {
		if v.Set(namesAndValues[i], namesAndValues[i+1]); namesAndValues[i+1] == "" {
			v.Del(namesAndValues[i])
		}
	}
	if len(v) == 0 {
		return Path + page
	}
	return Path + page + "?" + v.Encode()
}

// linkPages returns the addresses of the first and the next page of a list, given the tokens of the current and the
// next page. An address is empty if there is no such page to go to.
func linkPages(page, currentToken, nextToken string, namesAndValues ...string) (first, next string) {
	if currentToken != "" {
		first = pageURL(page, namesAndValues...)
	}
	if nextToken != "" {
		next = pageURL(page, append(namesAndValues, "page", nextToken)...)
	}
	return first, next
}

// addParameter returns an address with one more parameter.
func addParameter(address, name, value string) string {
	separator := "?"
	if u, err := url.Parse(address); err == nil && u.RawQuery != "" {
		separator = "&"
	}
	return address + separator + name + "=" + url.QueryEscape(value)
}

func (r *request) redirect(address string) error {
	http.Redirect(r.w, r.Request, address, http.StatusSeeOther)
	return nil
}
