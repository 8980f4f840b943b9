package provision

import (
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// maxDoubts limits the warnings about one file, in which a generator may have repeated a mistake for each user.
const maxDoubts = 20

// doubts collects warnings about lines that are valid, but may not have the intended effect.
type doubts struct {
	warnings []string
	omitted  int
}

// add ignores empty texts.
func (d *doubts) add(file string, line int, texts ...string) {
	for _, text := range texts {
		switch {
		case text == "":
		case len(d.warnings) == maxDoubts:
			d.omitted++
		default:
			d.warnings = append(d.warnings, fmt.Sprintf("line %d of the %s: %s", line, file, text))
		}
	}
}

func (d *doubts) addUser(file string, line int, name, hash string) {
	d.add(file, line, authfile.DoubtAboutName(name))
	if authfile.IsHashShort(hash) {
		d.add(file, line, "the password hash is shorter than usual; the file may be truncated")
	}
}

func (d *doubts) addACLLines(lines []authfile.ACLLine) {
	for i, l := range lines {
		if !l.IsPattern && l.User == "" && (i == 0 || lines[i-1].IsPattern) {
			d.add(aclFile, l.Number, "the topic lines before the first user line apply to all clients, as in VerneMQ; mosquitto applies them only "+
				`to clients without a user name; if the file is from mosquitto, remove these lines, or delete their rules with "acl delete --all-clients"`)
		}
		d.add(aclFile, l.Number, l.Doubts...)
	}
}

func (d *doubts) list() []string {
	if d.omitted == 0 {
		return d.warnings
	}
	return append(d.warnings, fmt.Sprintf("further warnings that are not shown: %d", d.omitted))
}

// findIDPatternDoubts warns about the wildcards and lists of other notations.
func findIDPatternDoubts(text string) []string {
	if strings.ContainsAny(text, "?+#%,|^$[") || strings.TrimSpace(text) != text {
		return []string{fmt.Sprintf("in the client id pattern %.100q, only * is a wildcard; clients must send all other characters as they are", text)}
	}
	return nil
}

func findManifestDoubts(m *manifest.Manifest) []string {
	var d doubts
	for _, u := range m.Users {
		d.addUser(manifestFile, u.Line, u.Name, u.PasswordHash)
		d.add(manifestFile, u.Line, findIDPatternDoubts(u.ClientID)...)
	}
	for _, r := range m.Rules {
		d.add(manifestFile, r.Line, authfile.DoubtAboutName(r.User), authfile.DoubtAboutFilter(r.Topic))
	}
	for _, b := range m.Bans {
		d.add(manifestFile, b.Line, authfile.DoubtAboutName(b.ClientID+b.User), authfile.DoubtAboutName(b.Mountpoint))
	}
	return d.list()
}
