package main

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestErrorInATestOfAnotherSystemIsFound(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":     {Data: []byte("module example\n")},
		"a_linux.go": {Data: []byte("package example\nfunc mount() {}\n")},
		"a_test.go":  {Data: []byte("package example\nfunc use() { mount() }\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for system, isValid := range map[string]bool{"linux": true, "windows": false} {
		t.Setenv("GOOS", system)
		if err := checkModule(dir); (err == nil) != isValid {
			t.Errorf("%s: got the error %v", system, err)
		}
	}
}
