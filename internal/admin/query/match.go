package query

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// plain is a regular expression for one text, which begins or ends the matching texts if begin or
// end are set. Most expressions of operators are of this kind. A comparison takes a tenth of the
// time, which matters with very many sessions.
type plain struct {
	text       string
	begin, end bool
}

func parsePlain(expr string) (p plain, ok bool) {
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return p, false
	}
	parts := []*syntax.Regexp{re}
	if re.Op == syntax.OpConcat {
		parts = re.Sub
	}
	if p.begin = parts[0].Op == syntax.OpBeginText; p.begin {
		parts = parts[1:]
	}
	if p.end = len(parts) > 0 && parts[len(parts)-1].Op == syntax.OpEndText; p.end {
		parts = parts[:len(parts)-1]
	}
	if len(parts) != 1 || parts[0].Op != syntax.OpLiteral || parts[0].Flags&syntax.FoldCase != 0 ||
		slices.Contains(parts[0].Rune, utf8.RuneError) { // which also matches bytes that are no text
		return p, false
	}
	p.text = string(parts[0].Rune)
	return p, true
}

func (p plain) match(s string) bool {
	switch {
	case p.begin && p.end:
		return s == p.text
	case p.begin:
		return strings.HasPrefix(s, p.text)
	case p.end:
		return strings.HasSuffix(s, p.text)
	default:
		return strings.Contains(s, p.text)
	}
}

// regexpBudget is the size that the regular expressions of a request may still have. The size of an
// expression is its length with all repetitions written out, which is about the number of instructions of
// its program. One instruction takes some 100 bytes of memory.
type regexpBudget int

// errRegexpSize: the expressions of a request exceed their budget.
var errRegexpSize = errors.New("regular expression too large")

// unicodeClass finds classes and ranges of characters beyond ASCII. Parsing one takes up to several
// kilobytes and milliseconds, so each has the size unicodeClassSize.
var unicodeClass = regexp.MustCompile(`\\[pP]|-(?:\\x\{|[^\x00-\x7f])`)

const unicodeClassSize = 1000

// ignoresCase finds the flag i. With it the parser visits each character of a class, which cannot be
// interrupted, so classes count foldedFactor times.
var ignoresCase = regexp.MustCompile(`\(\?[a-zU-]*i`)

const foldedFactor = 10

// charge subtracts the size of an expression and returns it.
func (b *regexpBudget) charge(expr string) (int, error) {
	classes := unicodeClassSize * len(unicodeClass.FindAllStringIndex(expr, int(*b)/unicodeClassSize+1))
	if ignoresCase.MatchString(expr) {
		classes *= foldedFactor
	}
	if len(expr)+classes > int(*b) {
		return 0, errRegexpSize
	}
	re, err := syntax.Parse(expr, syntax.Perl)
	if e, ok := errors.AsType[*syntax.Error](err); ok && e.Code == syntax.ErrLarge {
		return 0, errRegexpSize
	}
	if err != nil {
		return 0, err
	}
	size := max(len(expr), expandedSize(re)) + classes
	if *b -= regexpBudget(size); *b < 0 {
		return 0, errRegexpSize
	}
	return size, nil
}

// expandedSize cannot overflow, because the parser refuses more than 1000 nested repetitions.
func expandedSize(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += expandedSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpRepeat:
		return size*max(re.Min, re.Max, 1) + max(re.Max-re.Min, 1)
	default:
		return size + 1
	}
}

// maxUninterruptedSteps is the product of the sizes of expression and text up to which a match runs to
// its end: some 10 ms.
const maxUninterruptedSteps = 1 << 20

// newMatcher returns a function that reports whether a text contains a match of a regular expression.
// After the end of ctx it returns at once, and its result means nothing.
func newMatcher(ctx context.Context, expr string, budget *regexpBudget) (func(string) bool, error) {
	size, err := budget.charge(expr)
	if err != nil {
		return nil, err
	}
	if p, ok := parsePlain(expr); ok {
		return func(s string) bool { return ctx.Err() == nil && p.match(s) }, nil
	}
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, err
	}
	return func(s string) bool {
		if len(s) > maxUninterruptedSteps/size {
			return re.MatchReader(cancelableText{ctx.Err, strings.NewReader(s)})
		}
		return ctx.Err() == nil && re.MatchString(s)
	}, nil
}

// cancelableText is a text that ends when its call does.
type cancelableText struct {
	err  func() error
	text *strings.Reader
}

// ReadRune implements io.RuneReader.
func (t cancelableText) ReadRune() (rune, int, error) {
	if err := t.err(); err != nil {
		return 0, 0, err
	}
	return t.text.ReadRune()
}

// requiredPrefix returns a text with which a field of every row begins, as far as a
// regular expression says so.
func requiredPrefix(req request, field string) string {
	for _, f := range req.GetFilters() {
		if f.GetField() != field || f.GetOperator() != pb.Filter_OPERATOR_MATCH {
			continue
		}
		if p, ok := parsePlain(f.GetValue()); ok && p.begin {
			return p.text
		}
	}
	return ""
}

// matchSubnet returns a function that reports whether an address is in the subnet, such as 10.1.0.0/16.
func matchSubnet(f *pb.Filter) (func(protoreflect.Value) bool, error) {
	prefix, err := netip.ParsePrefix(f.GetValue())
	if err != nil {
		return nil, badFilter(f.GetField(), f.GetValue(), "is not a subnet such as 10.1.0.0/16")
	}
	if op := f.GetOperator(); op != pb.Filter_OPERATOR_EQUAL && op != pb.Filter_OPERATOR_NOT_EQUAL {
		return nil, badFilter(f.GetField(), f.GetValue(), "is a subnet, which can only be compared with = and !=")
	}
	return func(v protoreflect.Value) bool {
		addr, err := netip.ParseAddr(v.String())
		return err == nil && (prefix.Contains(addr.WithZone("")) || prefix.Contains(addr.Unmap()))
	}, nil
}
