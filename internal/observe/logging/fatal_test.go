package logging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The report of a fatal panic is in the current crash log, whatever has happened to the file before.
func TestFatalErrorsReachTheCrashLog(t *testing.T) {
	const pathVariable, earlier = "MQADMIN_TEST_CRASH_LOG", "an earlier crash\n"
	for name, prepare := range map[string]func(l *Logger, path string){
		"at the start": func(*Logger, string) {},
		"after a rotation": func(l *Logger, _ string) {
			l.Crash("first", "recovered", nil)
			l.Crash("second", "recovered", make([]byte, 1000))
		},
		"after a reload": func(l *Logger, path string) {
			os.Rename(path, path+".1")
			l.Reopen()
		},
		"after Close": func(l *Logger, _ string) { l.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			if path := os.Getenv(pathVariable); path != "" {
				l, err := New(Options{Crash: true, CrashFile: File{Path: path, Size: 1000}})
				if err != nil || l.CaptureFatalErrors() != nil {
					t.Fatal("cannot open the crash log", err)
				}
				prepare(l, path)
				panic("the end")
			}
			path := filepath.Join(t.TempDir(), "crash.log")
			if err := os.WriteFile(path, []byte(strings.Repeat(earlier, 100)), 0o600); err != nil {
				t.Fatal(err)
			}
			child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			child.Env = append(os.Environ(), pathVariable+"="+path, "GOTRACEBACK=single")
			out, _ := child.CombinedOutput()
			if got := read(t, path); !strings.Contains(got, "panic: the end") || strings.Contains(got, earlier) {
				t.Errorf("the crash log has:\n%s\nthe process printed:\n%s", got, out)
			}
		})
	}
}
