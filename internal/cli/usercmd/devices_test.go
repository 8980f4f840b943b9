package usercmd

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestOnlyOneOfSeveralImportsWritesItsPasswords(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "passwords.csv")
	results := make([]error, 16)
	var imports sync.WaitGroup
	for i := range results {
		imports.Go(func() { results[i] = writePasswords(path, []device{{name: "a", password: fmt.Sprint("p", i)}}) })
	}
	imports.Wait()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, err := range results {
		if isInFile := string(text) == fmt.Sprintf("name,password\na,p%d\n", i); isInFile != (err == nil) {
			t.Errorf("import %d has the result %v, and the file has %q", i, err, text)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the directory has %v", files)
	}
}
