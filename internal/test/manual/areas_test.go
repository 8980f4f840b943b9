package manual

import (
	"regexp"
	"testing"
)

// The tests of an area that is missing from one of these files would never run.
func TestEachAreaOfSlowTestsHasATargetAndAJob(t *testing.T) {
	areas := regexp.MustCompile(`(?m)^[a-z]+`).FindAllString(readFile(t, top+"scripts/areas.txt"), -1)
	if len(areas) == 0 {
		t.Fatal("scripts/areas.txt has no area")
	}
	for _, area := range areas {
		for file, pattern := range map[string]string{
			"Makefile":                 `\n` + area + `: ## .*\n\t\$\(TEST_AREA\)\n`,
			".github/workflows/ci.yml": `stage: \[.*\b` + area + `\b`,
			"docs/contributing.md":     "`make [a-z ]*\\b" + area + `\b`,
		} {
			if !regexp.MustCompile(pattern).MatchString(readFile(t, top+file)) {
				t.Errorf("%s lacks the area %s", file, area)
			}
		}
	}
}
