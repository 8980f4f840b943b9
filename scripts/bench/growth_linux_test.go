package main

import (
	"strings"
	"testing"
)

func TestGrowth(t *testing.T) {
	t.Parallel()
	bin, dir := findPrograms(t), t.TempDir()
	rows, err := Growth(t.Context(), bin, dir, Sizes{Subscriptions: []int{1000}, Sessions: 50, Queued: 3}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	MarkdownGrowth(&b, rows)
	for _, want := range []string{"1000 subscriptions", "start after kill -9", "50 sessions, 150 messages", "a client resumes"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in:\n%s", want, b.String())
		}
	}
}

// The ratios of so small sizes say nothing, as each broker does some work anyway.
func TestRatios(t *testing.T) {
	t.Parallel()
	bin, dir := findPrograms(t), t.TempDir()
	rows, err := Ratios(t.Context(), bin, dir, 1, 50, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	MarkdownRatios(&b, rows)
	want := 0
	for _, s := range subjects() {
		want += s.steps
	}
	if len(rows) != want || strings.Count(b.String(), " × |") != len(rows) {
		t.Errorf("the table is\n%s", b.String())
	}
	if CheckRatios([]Ratio{{What: "fits", Usual: 1, More: 12}}) != nil ||
		CheckRatios([]Ratio{{What: "fits", Usual: 1, More: 12}, {What: "too much", Usual: 1, More: 13}}) == nil {
		t.Error("ratios are not compared with the limit")
	}
}

func TestTables(t *testing.T) {
	t.Parallel()
	rows, err := Tables(t.Context(), findPrograms(t), t.TempDir(), 1000, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	MarkdownGrowth(&b, rows)
	for _, want := range []string{
		"fill a node | 1000 retained messages of 100 bytes",
		"restart it | 10 retained messages of 100 KB",
		"at rest | 20 offline sessions",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in:\n%s", want, b.String())
		}
	}
}
