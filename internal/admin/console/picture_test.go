package console

import (
	"bytes"
	"image"
	"image/color"
	"image/png"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
)

// update makes the tests write the pictures of docs/guides/console.md.
var update = os.Getenv("UPDATE_GOLDEN") != ""

// TestSystemPicturesOfDocs takes the pictures of docs/guides/console.md, of a cluster with names as on that page.
func TestSystemPicturesOfDocs(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	c := newConsole(&sample{}, keyRing(), 1)
	c.IsOpen = true
	const lastSeen = 8.6 // minutes ago
	c.Recorder.record(minutesAgo(lastSeen).AsTime(), histories{host125: makeHistory(host125, lastSeen)})
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	b := browser.Start(t, srv.URL+Path)
	for _, p := range []struct{ name, path, last string }{ // last is the lowest part that is in the picture
		{"overview", "", "#history"}, {"refused", "events?kind=refused", "#events"}, {"client", "client?id=oven", "#messages"}, {"losses", "losses?by=client", "#losses"},
	} {
		b.Picture("sample-"+p.name, p.path)
		file := filepath.Join("..", "..", "..", "docs", "guides", "console", p.name+".png")
		if !update {
			if info, err := os.Stat(file); err != nil || info.Size() > 100<<10 {
				t.Errorf("%s is missing or larger than 100 KiB: %v", file, err)
			}
			continue
		}
		full, err := png.Decode(bytes.NewReader(b.PNG(p.path, browser.Screen{Name: "page", Width: 960, Scheme: "light"})))
		if err != nil {
			t.Fatal(err)
		}
		const margin = 16
		bottom := browser.Value[float64](b, `document.querySelector('`+p.last+`').getBoundingClientRect().bottom + scrollY`)
		var out bytes.Buffer
		small := withFewColours(full, image.Rect(0, 0, full.Bounds().Dx(), min(int(bottom)+margin, full.Bounds().Dy())))
		if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// withFewColours returns a part of a picture in its 64 most frequent colours. All others, at the
// edges of letters, become the nearest of these.
func withFewColours(from image.Image, part image.Rectangle) *image.Paletted {
	counts := map[color.Color]int{}
	for y := part.Min.Y; y < part.Max.Y; y++ {
		for x := part.Min.X; x < part.Max.X; x++ {
			counts[from.At(x, y)]++
		}
	}
	var palette color.Palette
	for c := range counts {
		palette = append(palette, c)
	}
	slices.SortFunc(palette, func(a, b color.Color) int { return counts[b] - counts[a] })
	palette = palette[:min(64, len(palette))]
	nearest := map[color.Color]uint8{}
	for c := range counts {
		nearest[c] = uint8(palette.Index(c))
	}
	out := image.NewPaletted(part, palette)
	for y := part.Min.Y; y < part.Max.Y; y++ {
		for x := part.Min.X; x < part.Max.X; x++ {
			out.SetColorIndex(x, y, nearest[from.At(x, y)])
		}
	}
	return out
}
