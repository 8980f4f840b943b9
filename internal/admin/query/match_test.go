package query

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

func TestMatcherIsARegularExpression(t *testing.T) {
	texts := []string{"", "a", "ab", "AB", "xab", "abx", "ab\n", "\nab", "a.b", "b\xffa", "\uFFFD", "\xff", "^ab", "ab$", "ab\nab"}
	for _, expr := range []string{
		"", "a", "^ab", "ab$", "^ab$", `\Aab\z`, "(?i)ab", "(?m)^ab$", "(?s)ab", "a.b", `a\.b`, "^", "$",
		"^$", "ab|x", "(ab)", "[a]b", "^^ab", "ab$$", "�", `\^ab`, `\xff`, "a^b", `\bab`,
	} {
		match, err := newMatcher(t.Context(), expr, new(regexpBudget(1000)))
		if err != nil {
			t.Errorf("%q: %v", expr, err)
			continue
		}
		re := regexp.MustCompile(expr)
		for _, s := range texts {
			if got, want := match(s), re.MatchString(s); got != want {
				t.Errorf("%q on %q: %t", expr, s, got)
			}
		}
	}
	if _, err := newMatcher(t.Context(), "(", new(regexpBudget(1000))); err == nil {
		t.Error("accepted a broken expression")
	}
}

func TestExpressionsShareOneBudget(t *testing.T) {
	budget := new(regexpBudget(2500))
	for i, want := range []error{nil, nil, errRegexpSize} {
		if _, err := newMatcher(t.Context(), "(.{10}){90}", budget); !errors.Is(err, want) {
			t.Errorf("expression %d: %v", i, err)
		}
	}
}

func TestLongTextsMatchLikeShortOnes(t *testing.T) {
	text := "\xff" + strings.Repeat("a", maxUninterruptedSteps/4) + "b"
	for expr, want := range map[string]bool{"a+b$": true, "^a+b": false, "^.a*b$": true} {
		if match, err := newMatcher(t.Context(), expr, new(regexpBudget(1000))); err != nil || match(text) != want {
			t.Errorf("%s: want %t: %v", expr, want, err)
		}
	}
}

func TestClassesCostMoreWithoutCase(t *testing.T) {
	for flags, want := range map[string]error{"": nil, "(?si)": errRegexpSize} {
		if _, err := newMatcher(t.Context(), flags+strings.Repeat(`[B-\x{1E942}]`, 10), new(regexpBudget(100_000))); !errors.Is(err, want) {
			t.Errorf("%q: %v", flags, err)
		}
	}
}
