package vm

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// directivePattern matches a directive of C's printf: flags, width, precision and conversion.
var directivePattern = regexp.MustCompile(`^%([-+ #0]{0,5})([1-9]\d?)?(\.\d{0,2})?([a-zA-Z])`)

// directive is one conversion of string.format.
type directive struct {
	flags     string
	width     int
	precision int // -1 if there is none
	verb      byte
}

// format is string.format.
func (s *State) format(L *lua.LState) int {
	rest := value.CheckString(L, 1)
	b := text{meter: &s.meter}
	for argument := 2; ; {
		i := strings.IndexByte(rest, '%')
		if i < 0 {
			b.add(rest)
			return push(L, lua.LString(b.String()))
		}
		b.add(rest[:i])
		if rest = rest[i:]; strings.HasPrefix(rest, "%%") {
			b.add("%")
			rest = rest[2:]
			continue
		}
		parts := directivePattern.FindStringSubmatch(rest)
		if parts == nil {
			L.RaiseError("invalid conversion '%.8s' to 'format'", rest)
		}
		if argument > L.GetTop() {
			L.ArgError(argument, "no value")
		}
		d := directive{flags: parts[1], precision: -1, verb: parts[4][0]}
		d.width, _ = strconv.Atoi(parts[2]) // 0 if it is absent
		if parts[3] != "" {
			d.precision, _ = strconv.Atoi(parts[3][1:])
		}
		b.add(d.convert(L, argument))
		rest = rest[len(parts[0]):]
		argument++
	}
}

func (d directive) has(flag string) bool { return strings.Contains(d.flags, flag) }

// convert formats one argument.
func (d directive) convert(L *lua.LState, argument int) string {
	switch d.verb {
	case 'd', 'i', 'u', 'o', 'x', 'X':
		return d.formatInteger(value.CheckInt64(L, argument))
	case 'e', 'f', 'g', 'a':
		return d.formatFloat(checkFloat(L, argument))
	case 'E', 'F', 'G', 'A':
		d.verb += 'a' - 'A'
		return strings.ToUpper(d.formatFloat(checkFloat(L, argument)))
	case 'c':
		return d.pad("", string([]byte{byte(value.CheckInt64(L, argument))}), false)
	case 's':
		text := metaText(L, L.Get(argument))
		if d.precision >= 0 {
			text = text[:min(d.precision, len(text))]
		}
		return d.pad("", text, false)
	case 'q':
		return formatLiteral(L, argument)
	}
	L.RaiseError("invalid conversion '%%%c' to 'format'", d.verb)
	return ""
}

// pad fills the width, in bytes. Zeros go between the prefix and the digits.
func (d directive) pad(prefix, digits string, allowZeros bool) string {
	n := max(d.width-len(prefix)-len(digits), 0)
	switch {
	case d.has("-"):
		return prefix + digits + strings.Repeat(" ", n)
	case d.has("0") && allowZeros:
		return prefix + strings.Repeat("0", n) + digits
	}
	return strings.Repeat(" ", n) + prefix + digits
}

func (d directive) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.has("+"):
		return "+"
	case d.has(" "):
		return " "
	}
	return ""
}

func (d directive) formatInteger(n int64) string {
	prefix, digits := "", strconv.FormatUint(uint64(n), 10)
	switch d.verb {
	case 'd', 'i':
		prefix, digits = d.sign(n < 0), strings.TrimPrefix(strconv.FormatInt(n, 10), "-")
	case 'o':
		digits = strconv.FormatUint(uint64(n), 8)
	case 'x', 'X':
		digits = fmt.Sprintf("%"+string(d.verb), uint64(n))
		if d.has("#") && n != 0 {
			prefix = "0" + string(d.verb)
		}
	}
	if n == 0 && d.precision == 0 {
		digits = ""
	}
	digits = strings.Repeat("0", max(d.precision-len(digits), 0)) + digits
	if d.verb == 'o' && d.has("#") && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	return d.pad(prefix, digits, d.precision < 0)
}

func (d directive) formatFloat(f float64) string {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return d.pad(d.sign(f < 0), value.Text(value.Float(math.Abs(f))), false)
	}
	sign, f := d.sign(math.Signbit(f)), math.Abs(f)
	precision := d.precision
	if precision < 0 && d.verb != 'a' {
		precision = 6
	}
	var digits, exponent string
	switch d.verb {
	case 'a':
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'x', precision, 64)[len("0x"):], "p")
		sign, exponent = sign+"0x", "p"+exponent[:1]+cmp.Or(strings.TrimLeft(exponent[1:], "0"), "0")
	case 'g':
		digits, exponent = formatSignificant(f, max(precision, 1))
		if !d.has("#") && strings.Contains(digits, ".") {
			digits = strings.TrimSuffix(strings.TrimRight(digits, "0"), ".")
		}
	default:
		digits, exponent = cutExponent(strconv.FormatFloat(f, d.verb, precision, 64))
	}
	if d.has("#") && !strings.Contains(digits, ".") {
		digits += "."
	}
	return d.pad(sign, digits+exponent, true)
}

// formatSignificant is C's %#g with n significant digits.
func formatSignificant(f float64, n int) (digits, exponent string) {
	digits, exponent = cutExponent(strconv.FormatFloat(f, 'e', n-1, 64))
	if power, _ := strconv.Atoi(exponent[1:]); power >= -4 && power < n {
		return strconv.FormatFloat(f, 'f', n-1-power, 64), ""
	}
	return digits, exponent
}

func cutExponent(number string) (digits, exponent string) {
	i := strings.IndexByte(number+"e", 'e')
	return number[:i], number[i:]
}

// formatLiteral is %q, which writes a value so that Lua can read it again.
func formatLiteral(L *lua.LState, argument int) string {
	v := L.Get(argument)
	switch n, isNumber := value.AsNumber(v); {
	case isNumber && !n.IsInt:
		return directive{precision: -1, verb: 'a'}.formatFloat(n.Float)
	case isNumber && n.Int == math.MinInt64: // as a decimal numeral it would be a float
		return "0x8000000000000000"
	case isNumber, v == lua.LNil, v.Type() == lua.LTBool:
		return value.Text(v)
	}
	return quote(value.CheckString(L, argument))
}

func quote(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\' || c == '\n':
			b.WriteByte('\\')
			b.WriteByte(c)
		case !isInClass(c, 'c'):
			b.WriteByte(c)
		case i+1 < len(text) && isInClass(text[i+1], 'd'):
			fmt.Fprintf(&b, "\\%03d", c)
		default:
			fmt.Fprintf(&b, "\\%d", c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
