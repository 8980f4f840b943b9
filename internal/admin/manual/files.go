package manual

import (
	"path"

	"github.com/mqadmin/mqadmin/docs"
)

// ReadFile returns a file for other programs that the manual offers, such as alerts.yaml. Folders in name are ignored.
func ReadFile(name string) (content []byte, exists bool) {
	content, err := docs.Files.ReadFile("guides/monitor/" + path.Base(name))
	return content, err == nil
}
