package browser

import (
	"bytes"
	"image"
	"image/color"
	"image/png"
	"os"
	"path/filepath"
	"slices"
)

// FigureFile returns the file of a picture in the manual.
func FigureFile(name string) string {
	return filepath.Join(repositoryRoot(), "docs", "guides", "console", name+".png")
}

// WriteFigure writes a picture for the manual. It shows a page down to the element that last selects.
func (b *Browser) WriteFigure(name, path, last string) {
	b.t.Helper()
	page, err := png.Decode(bytes.NewReader(b.PNG(path, Screen{Name: "page", Width: 960, Scheme: "light"})))
	if err != nil {
		b.t.Fatal(err)
	}
	const margin = 16
	bottom := Value[float64](b, `document.querySelector('`+last+`').getBoundingClientRect().bottom + scrollY`)
	part := image.Rect(0, 0, page.Bounds().Dx(), min(int(bottom)+margin, page.Bounds().Dy()))
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, reduceColours(page, part)); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(FigureFile(name), out.Bytes(), 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// reduceColours returns a part of a picture in its 64 most frequent colours. All others, at the
// edges of letters, become the nearest of these.
func reduceColours(from image.Image, part image.Rectangle) *image.Paletted {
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
