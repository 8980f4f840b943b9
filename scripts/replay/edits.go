package main

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

//go:embed added
var added embed.FS

// edit changes a file of the standard library. It adds no line, so that stack traces stay right.
type edit struct {
	file        string
	pattern     *regexp.Regexp
	replacement string
	matches     int
}

// prepend makes a statement the first one of a function or method.
func prepend(file, function, statement string) edit {
	return edit{file, regexp.MustCompile(`(?m)^func (\(.*?\) )?` + function + `\(.*\{$`), "$0 " + statement, 1}
}

func replace(file, old, replacement string, matches int) edit {
	return edit{file, regexp.MustCompile(regexp.QuoteMeta(old)), replacement, matches}
}

func listEdits() []edit {
	const maps = "internal/runtime/maps/"
	wrapHasher := func(file string, calls int) edit { return replace(maps+file, "typ.Hasher(", "replayHash(typ, ", calls) }
	// The fast paths choose between two hash functions. A branch before those lets a replay use replayHash.
	replaceInlinedHash := func(file string) edit {
		const choice = "if memHashAESImplemented && UseAeshash {"
		return replace(maps+file, choice, "if IsReplaying { k := key; hash = replayHash(typ, abi.NoEscape(unsafe.Pointer(&k)), 0) } else $0", 3)
	}
	return []edit{
		replace("runtime/proc.go", "\tgoenvs()", "$0; replayInit()", 1),

		// Each test is a new process that rarely collects garbage. With small pages, page faults take up to a third of its time.
		replace("runtime/mem_linux.go", "\t// Disable huge pages if the GODEBUG", "\tsysHugePageOS(v, n); $0", 1),

		// The order of goroutines.
		prepend("runtime/synctest.go", "changegstatus", "replayTrackTurn(gp, oldval, newval)"),
		prepend("runtime/proc.go", "runqput", "if replayEnqueue(gp, next) { return }"),
		prepend("runtime/proc.go", "runqget", "if picked := replayPick(pp); picked != nil { return picked, false }"),
		prepend("runtime/proc.go", "gosched_m", "replayPassTurn(gp)"),
		prepend("runtime/sema.go", "internal_sync_nanotime", "if replay.isOn { return 1 }"),
		prepend("sync/mutex.go", "Lock", "replayBeforeLock()"),
		prepend("sync/rwmutex.go", "RLock", "replayBeforeLock()"),

		// A select adds its timers to the heap in the order of their addresses, and each one then draws its place among equal timers.
		replace("runtime/select.go", "\t\t\tblockTimerChan(c)", "", 1),
		replace("runtime/select.go", "// wait for someone to wake us up",
			"for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }", 1),

		// Random numbers.
		replace("runtime/rand.go", "Init(*seed)", "Init([32]byte{})", 1),
		replace("runtime/rand.go", "cheaprand = uint32(rand())", "cheaprand = uint32(bootstrapRand())", 1),
		replace("runtime/rand.go", "cheaprand64 = rand()", "cheaprand64 = bootstrapRand()", 1),
		prepend("runtime/rand.go", "rand", "if s := replayFindStream(); s != nil { return s.next() }"),
		replace("runtime/select.go", "cheaprandn(", "replayBreakTie() % (", 1),
		replace("runtime/time.go", "t.rand = cheaprand()", "t.rand = replayBreakTie()", 1),
		prepend("crypto/internal/sysrand/rand.go", "Read", "if replayFill(b) { return }"),

		// The order of maps. A table cannot split keys with equal hashes, so it has to be larger.
		prepend("runtime/rand.go", "maps_rand", "if replay.isOn { return replay.mapOffset }"),
		prepend("runtime/alg.go", "nilinterhash", "if replayHidesAddress((*eface)(p)) { return h }"),
		replace(maps+"table.go", "maxTableCapacity = 1024", "maxTableCapacity = 8192", 1),
		wrapHasher("map.go", 5),
		wrapHasher("table.go", 4),
		wrapHasher("table_debug.go", 1),
		wrapHasher("runtime.go", 2),
		replaceInlinedHash("runtime_fast32.go"),
		replaceInlinedHash("runtime_fast64.go"),
		replaceInlinedHash("runtime_faststr.go"),
	}
}

// buildOverlay returns errUnknownToolchain unless every edit fits.
func buildOverlay(tools toolchain) (overlay, error) {
	if err := tools.checkKnown(); err != nil {
		return nil, err
	}
	files, library := overlay{}, filepath.Join(tools.GOROOT, "src")
	for name, path := range map[string]string{
		"runtime": filepath.Join(library, "runtime/replay.go"),
		"maps":    filepath.Join(library, "internal/runtime/maps/replay.go"),
		"sync":    filepath.Join(library, "sync/replay.go"),
		"sysrand": filepath.Join(library, "crypto/internal/sysrand/replay.go"),
		"replay":  filepath.Join(filepath.Dir(tools.GOMOD), "internal/test/replay/runtime.go"),
	} {
		text, err := added.ReadFile("added/" + name + ".go.txt")
		if err != nil {
			return nil, err
		}
		files[path] = string(text)
	}
	for _, e := range listEdits() {
		if err := files.apply(e, library); err != nil {
			return nil, fmt.Errorf("%w: %w", errUnknownToolchain, err)
		}
	}
	return files, nil
}

func (o overlay) apply(e edit, library string) error {
	path := filepath.Join(library, e.file)
	if _, isRead := o[path]; !isRead {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		o[path] = string(text)
	}
	if n := len(e.pattern.FindAllStringIndex(o[path], -1)); n != e.matches {
		return fmt.Errorf("%s has %d matches of %s instead of %d", e.file, n, e.pattern, e.matches)
	}
	o[path] = e.pattern.ReplaceAllString(o[path], e.replacement)
	return nil
}
