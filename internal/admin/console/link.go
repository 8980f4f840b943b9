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

// done are the texts that confirm an action. A redirect passes only the key, so that a link cannot make a page show any other text.
var done = map[string]string{
	"disconnected":    "The client was disconnected.",
	"deleted":         "The session was deleted, with its subscriptions and messages.",
	"nothing":         "There was no connection to close.",
	"purged":          "The queue was cleared.",
	"banned":          "The ban is now active on all nodes.",
	"unbanned":        "The ban was deleted.",
	"unchanged":       "Nothing had to be changed.",
	"user-added":      "The user was added.",
	"user-set":        "The allowed client IDs were changed. Connected clients stay connected.",
	"password-set":    "The password was changed. Connected clients stay connected.",
	"user-deleted":    "The user and the user's rules were deleted, and the user's clients were disconnected.",
	"rule-added":      "The rule was saved.",
	"rule-deleted":    "The rule was deleted.",
	"key-revoked":     "The key was revoked.",
	"bridge-started":  "The bridge was started.",
	"bridge-stopped":  "The bridge was stopped on that node until you start it again or the node restarts.",
	"node-drained":    "The node was drained. It accepts no clients until you uncordon it, even after a restart.",
	"node-uncordoned": "The node accepts clients again.",
	"group-added":     "The group was declared.",
	"group-set":       "The settings were changed.",
	"group-deleted":   "The declaration was deleted.",
	"group-paused":    "The group was paused.",
	"group-resumed":   "The group was resumed.",
	"group-purged":    "The waiting and the retrying jobs were deleted.",
	"sink-added":      "The sink was added. Test it to check that every node reaches the target.",
	"sink-set":        "The target was changed.",
	"sink-deleted":    "The sink was deleted.",
	"jobs-moved":      "The jobs were moved to the other group.",
	"jobs-released":   "The member's jobs were taken back. Those that it may have received with QoS 2 are dead letters.",
	"dead-replayed":   "The selected dead letters were added to the group as new jobs.",
	"dead-deleted":    "The selected dead letters were deleted.",
	"incomplete":      "The change is incomplete.",
	"setting-set":     "The value was set.",
	"setting-reset":   "The value that was set at run time was removed.",
}

// resultPage reports an action that has not gone entirely as expected.
type resultPage struct {
	Done     string
	Warnings []string
	Back     string
}

// confirm answers a form whose action has succeeded. It redirects the browser to backURL, and that page shows the
// confirmation done[doneKey]. If there are warnings, it renders a result page with them instead.
func (s *Console) confirm(r *request, backURL, doneKey string, warnings []string) error {
	if len(warnings) == 0 {
		return r.redirect(addParameter(backURL, "done", doneKey))
	}
	s.render(r, http.StatusOK, "result", "Done, with warnings", resultPage{done[doneKey], warnings, backURL})
	return nil
}
