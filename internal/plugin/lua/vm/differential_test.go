package vm

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var (
	seed     = flag.Uint64("lua.seed", 1, "seed of the programs that TestSystemDifferential generates")
	programs = flag.Int("lua.programs", 2000, "number of programs of each kind that TestSystemDifferential generates")
)

// TestSystemDifferential runs programs here and in the reference interpreter, and compares their results. Each program is
// one line. Both interpreters must return the same values of the same types, or both must raise an error.
func TestSystemDifferential(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	reference, err := exec.LookPath("lua5.3")
	if err != nil {
		t.Skip("lua5.3 is not installed")
	}
	written, err := os.ReadFile("testdata/programs.lua")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("written", func(t *testing.T) {
		compareResults(t, reference, strings.Split(strings.TrimSpace(string(written)), "\n"))
	})
	for name, generate := range map[string]func(generator) string{
		"numbers": generator.numberProgram, "strings": generator.stringProgram, "patterns": generator.patternProgram,
		"formats": generator.formatProgram, "statements": generator.statementProgram,
	} {
		t.Run(name, func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(*seed, 0))}
			lines := make([]string, *programs)
			for i := range lines {
				lines[i] = generate(g)
			}
			compareResults(t, reference, lines)
		})
	}
}

func compareResults(t *testing.T, reference string, lines []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "programs.lua")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	driver := fmt.Sprintf("dofile('testdata/describe.lua')(%q)", path)
	output, err := exec.CommandContext(t.Context(), reference, "-e", driver).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", reference, err, output)
	}
	want := strings.Split(strings.TrimSuffix(string(output), "\n"), "\n")
	var got []string
	o := options(t)
	o.Timeout, o.Print = time.Hour, func(text string) { got = append(got, text) }
	if _, err := New("driver.lua", driver, o); err != nil || len(got) != len(lines) || len(want) != len(lines) {
		t.Fatalf("%d programs have %d results here and %d in %s: %v", len(lines), len(got), len(want), reference, err)
	}
	const maxReported = 15
	errs, differences := 0, 0
	for i, line := range lines {
		if strings.HasPrefix(got[i], "error") && strings.HasPrefix(want[i], "error") && !strings.Contains(got[i], "runtime error") {
			errs++
		} else if got[i] != want[i] {
			if differences++; differences <= maxReported {
				t.Errorf("%s\n got %s\nwant %s", line, got[i], want[i])
			}
		}
	}
	t.Logf("seed %d: %d programs, %d errors in both interpreters, %d differences", *seed, len(lines), errs, differences)
	if errs > len(lines)/2 {
		t.Error("most programs raise errors, so they compare too little")
	}
}

// generator writes random programs.
type generator struct{ *rand.Rand }

// pick returns one of the words of a list.
func (g generator) pick(list string) string {
	words := strings.Fields(list)
	return words[g.IntN(len(words))]
}

// repeat joins up to n results of part.
func (g generator) repeat(n int, separator string, part func() string) string {
	parts := make([]string, g.IntN(n+1))
	for i := range parts {
		parts[i] = part()
	}
	return strings.Join(parts, separator)
}

// expand picks one of the templates and replaces each $x in it by a result of the function for x.
func (g generator) expand(parts map[string]func() string, templates ...string) string {
	return os.Expand(templates[g.IntN(len(templates))], func(name string) string { return parts[name]() })
}

func (g generator) integer() string {
	switch g.IntN(4) {
	case 0:
		return g.pick(`0 1 (-1) 63 64 255 0xff 2147483648 9007199254740992 9007199254740993 (-9007199254740993) 1234567890123456789
			math.maxinteger math.mininteger 0xffffffffffffffff 0x7ffffffffffffffe`)
	case 1:
		return fmt.Sprintf("(%d)", g.Int64()>>g.IntN(63)*int64(g.IntN(2)*2-1))
	}
	return fmt.Sprintf("(%d)", g.IntN(41)-20)
}

func (g generator) float() string {
	if g.IntN(2) == 0 {
		return g.pick(`0.0 (-0.0) 1.0 2.0 (-3.0) 0.5 (-2.5) 0.1 1e3 1e14 1e15 1e100 1e-5 .25 3. 0x.8p1 0x1p53 0x1p63 (-0x1p63) math.huge (-math.huge)`)
	}
	return fmt.Sprintf("(%.*e)", g.IntN(17), g.NormFloat64()*float64(int64(1)<<g.IntN(40))/1000)
}

func (g generator) number(depth int) string {
	parts := map[string]func() string{
		"n": func() string { return g.number(depth - 1) }, "i": g.integer, "f": g.float,
		"op":   func() string { return g.pick("+ - * / // %") },
		"bit":  func() string { return g.pick("& | ~ << >>") },
		"one":  func() string { return g.pick("abs floor ceil sqrt modf") },
		"two":  func() string { return g.pick("fmod max min") },
		"text": func() string { return g.pick(`"10" "0x10" "1e2" "\t5\n" "-7" "2.0" "9007199254740993"`) },
	}
	if depth == 0 {
		return g.expand(parts, "$i", "$i", "$f")
	}
	return g.expand(parts, "($n $op $n)", "$n $op $n", "($i $bit $i)", "- $n", "~$i", "math.$one($n)", "math.$two($n, $n)", "($text $op $n)", "$i", "$f")
}

func (g generator) numberProgram() string {
	return g.expand(map[string]func() string{
		"n": func() string { return g.number(g.IntN(4)) }, "i": g.integer,
		"cmp":   func() string { return g.pick("< <= > >= == ~=") },
		"bit":   func() string { return g.pick("& | ~ << >>") },
		"small": func() string { return g.pick("0 1 2 3 10 (-2) 2.0 0.5 4") },
		"step":  func() string { return g.pick("1 3 -1 -2 0.5 2.0") },
		"numeral": func() string {
			return g.repeat(4, "", func() string { return g.pick(`0 1 9 . e E - + 0x f p \32 _ inf 9223372036854775807`) })
		},
		"base": func() string { return g.pick("2 10 16 36") },
	},
		"return $n", "return $n", "return $n .. '', tostring($n)", "return $n $cmp $n", "return $n $bit $i", "return $small ^ $small",
		"local a = $i return a $cmp a + 0.0, a + 1 $cmp a * 1.0, math.ult(a, $i)", "return math.tointeger($n), math.type($n)",
		// The index of an array takes memory for all lower ones.
		"local k, t = $n, {} if k > 1e4 and k < 1e8 then k = -k end t[k] = 1 return next(t), t[k + 0.0], rawget(t, k // 1)",
		"return tonumber('$numeral')", "return tonumber('$numeral', $base)",
		"local r, limit = {}, $n for i = $n, limit == limit and limit or 0, $step do r[#r + 1] = i "+
			"if #r == 3 or i > 1 << 62 or i < -(1 << 62) then break end end return table.unpack(r)")
}

func (g generator) text() string {
	return `("` + g.repeat(8, "", func() string { return g.pick(`a a b b c A Z 1 0 \32 . - / ( ) % ] ^ \n \0 \xff ä € \u{D800} \"`) }) + `")`
}

func (g generator) position() string {
	return g.pick("1 1 2 3 5 0 -1 -2 -4 20 -20 2.0 '2' math.maxinteger math.mininteger")
}

func (g generator) stringProgram() string {
	return "return " + g.expand(map[string]func() string{
		"s": g.text, "p": g.position, "n": func() string { return g.number(0) },
		"count": func() string { return g.pick("0 1 2 3 -1 2.0") },
		"code":  func() string { return g.pick("0 65 127 128 255 256 0x7ff 0xd800 0xffff 0x10ffff 0x110000 -1 66.0") },
		"cmp":   func() string { return g.pick("< <= > >= ==") },
	},
		"$s:sub($p)", "$s:sub($p, $p)", "$s:byte($p, $p)", "$s:byte($p)", "$s:rep($count, $s)", "$s:rep($count)", "$s:upper(), $s:lower(), $s:reverse(), #$s",
		"$s .. $n .. $s", "$s $cmp $s", "string.len($n), string.rep($n, 2)", "string.char($code, $code)", "$s:find($s, $p, true)",
		"table.concat({$s, $n, $s}, $s)", "table.concat({1, 2.0, $s}, ',', $count, $count)", "select($count, $s, $s)",
		"utf8.char($code, $code)", "utf8.len($s)", "utf8.len($s, $p)", "utf8.codepoint($s, $p, $p)", "utf8.offset($s, $count)", "utf8.offset($s, $count, $p)")
}

func (g generator) pattern(depth int) string {
	return g.repeat(3, "", func() string {
		switch n := g.IntN(12); {
		case n < 2 && depth > 0:
			return "(" + g.pattern(depth-1) + ")"
		case n == 2:
			return g.pick("() %b() %baa %f[%w] %f[%W] %f[^%z] %1 ^ $ [ % ) ( ] *")
		}
		class := g.pick(`a a b . . %a %d %l %u %s %w %p %c %x %g %A %S %W %z %. %- %% [ab] [^a] [a-c] [%w/] []] [^]] [a-] [%a-z] \0 \xff`)
		return class + strings.Trim(g.pick("_ _ * + - ?"), "_")
	})
}

func (g generator) patternProgram() string {
	return g.expand(map[string]func() string{
		"s": g.text, "at": g.position, "p": func() string { return `"` + g.pattern(2) + `"` },
		"with": func() string {
			return g.pick(`"" "x" "%0%0" "<%1>" "%2" "%%" "%" 7 2.0 {a="A",b=false,[1]=1.0} string.upper type math.type`)
		},
	},
		"return $s:find($p)", "return $s:find($p, $at)", "return $s:match($p)",
		"return $s:match($p, $at)", "return $s:gsub($p, $with)", "return $s:gsub($p, $with, $at)",
		"local r = {} for a, b in $s:gmatch($p) do r[#r + 1] = a r[#r + 1] = b end return table.unpack(r)")
}

func (g generator) formatProgram() string {
	return "return string.format(" + g.expand(map[string]func() string{
		"i": g.integer, "f": g.float, "s": g.text,
		"flags": func() string {
			return strings.ReplaceAll(g.repeat(2, "", func() string { return g.pick(`- + \x20 # 0`) })+g.pick("_ _ 1 5 12 30")+g.pick("_ _ . .0 .1 .3 .14 .20"), "_", "")
		},
		"int":   func() string { return g.pick("d i u o x X c") },
		"float": func() string { return g.pick("e E f g G") },
		"other": func() string { return g.pick("nil true 'text' '12' 1.0 7") },
	},
		"'<%$flags${int}>', $i", "'<%$flags${int}>', $i", "'<%$flags${float}>', $f", "'<%$flags${float}>', $f", "'%$flags${float}', $i", "'%d', $f",
		"'<%${flags}s>', $other", "'%s%%%s', $s, $f", "'%q %q %q', $s, $i, $other", "'%a %A', $f, $f", "'%q', $f", "'%$int %$float', $other, $other") + ")"
}

// statementProgram mixes parameters, local variables, upvalues and fields, because the compiler treats each differently.
func (g generator) statementProgram() string {
	parts := map[string]func() string{
		"v":   func() string { return g.pick("a b c d t.x t[1] t[a%2+1]") },
		"op":  func() string { return g.pick("+ - * & | ~") },
		"cmp": func() string { return g.pick("< <= == ~=") },
	}
	parts["e"] = func() string {
		return g.expand(parts, "$v", "$v $op $v", "-$v", "3", "id($v)", "($v $cmp $v and $v or $v)", "(not ($v $cmp 2) and 1 or $v $op 2)", "#($v .. '')")
	}
	parts["s"] = func() string {
		return g.expand(parts, "$v = $e", "$v = $e", "a, t.x = $e, $e", "d, b = id($e, $e)", "local c = $e", "bump()", "if $e $cmp $e then $s else $s end",
			"for i = 1, 2 do $s d = d + i end", "pcall(function() $s error('x') end)", "do local f = function() $s end f() end",
			"for i = 1, 3 do if i == 2 then goto skip end do $s end ::skip:: end", "repeat local z = $e until z == z",
			"do local r = {} for i = 1, 3 do local j = $e r[i] = function() return j end if i == 2 then goto skip end j = i ::skip:: end d = r[2]() + r[1]() end",
			"do local n = 0 ::again:: n = n + 1 do $s end if n < 2 then goto again end end",
			"while true do local z = $e bump = function() z = z + 1 c = z end break end")
	}
	body := g.repeat(6, " ", parts["s"])
	return "local t = {4, 5, x = 6} local function id(...) return ... end local function run(a, b) local c, d = 3, 7 local function bump() c = c + 1 end " +
		body + " return a, b, c, d, t.x, t[1], t[2] end return run(1, 2)"
}
