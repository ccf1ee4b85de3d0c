// Package plot draws bar charts and line charts as SVG.
//
// The charts are SVG 1.1 without scripts, and are legible on both light and dark backgrounds. The
// same data always produces the same bytes. Negative, infinite and NaN values are drawn as 0.
//
//	os.WriteFile("throughput.svg", plot.Bars{
//		Title: "Requests per second", Series: []string{"a", "b"},
//		Groups: []plot.Group{{Name: "PUT", Values: []float64{15000, 7000}}},
//	}.SVG(), 0o644)
package plot
