//go:build linux

package main

import (
	"bytes"
	"fmt"
	"time"
)

const (
	chartFile      = "failure.svg"
	chartedFailure = "owner vanishes"
	// The chart has a point for each chartStep, from leadTime before the failure until chartEnd after it.
	chartStep = 50 * time.Millisecond
	chartEnd  = 3 * time.Second
	chartTick = 500 * time.Millisecond
	// These are the edges of the plot, in pixels.
	plotLeft, plotRight, plotTop, plotBottom = 56, 700, 44, 240
)

var curveStyles = []string{
	`stroke="#1a7f37"`, `stroke="#0969da" stroke-dasharray="2 2"`, `stroke="#57606a" stroke-dasharray="6 3"`,
}

// curve is the round of a system that the chart shows.
type curve struct {
	system string
	*timeline
}

// waitAt returns the longest time that any request had waited in the step that ends at the given time.
func (c curve) waitAt(end time.Duration) (longest time.Duration) {
	for _, r := range c.requests {
		if r.sent+r.took > end-chartStep {
			longest = max(longest, min(r.took, end-r.sent))
		}
	}
	return longest
}

// drawChart returns an SVG image of the latency over time.
func drawChart(curves []curve) []byte {
	top := chartTick
	for _, c := range curves {
		top = max(top, c.longest().Truncate(chartTick)+chartTick)
	}
	x := func(t time.Duration) int {
		return plotLeft + int((plotRight-plotLeft)*(t+leadTime)/(chartEnd+leadTime))
	}
	y := func(d time.Duration) int { return plotBottom - int((plotBottom-plotTop)*d/top) }
	var b bytes.Buffer
	add := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="720" height="290" font-family="sans-serif" font-size="13">`)
	add(`<rect width="720" height="290" fill="white"/>`)
	add(`<text x="%d" y="22" font-weight="bold">Longest wait of a client of the two healthy nodes</text>`, plotLeft)
	for d := time.Duration(0); d <= top; d += chartTick {
		add(`<path d="M%d %dH%d" stroke="#ddd"/>`, plotLeft, y(d), plotRight)
		add(`<text x="%d" y="%d" text-anchor="end">%.1f s</text>`, plotLeft-8, y(d)+4, d.Seconds())
	}
	for t := -leadTime; t <= chartEnd; t += time.Second {
		add(`<text x="%d" y="%d" text-anchor="middle">%.0f</text>`, x(t), plotBottom+18, t.Seconds())
	}
	add(`<text x="%d" y="280" text-anchor="middle">Seconds since the most important machine vanished</text>`,
		(plotLeft+plotRight)/2)
	for i, c := range curves {
		style := curveStyles[i%len(curveStyles)]
		var points []byte
		for t := chartStep - leadTime; t <= chartEnd; t += chartStep {
			points = fmt.Appendf(points, " %d,%d", x(t), y(c.waitAt(t)))
		}
		add(`<polyline fill="none" stroke-width="2" %s points="%s"/>`, style, points[1:])
		add(`<path d="M70 %dh24" stroke-width="2" %s/>`, plotTop+14+18*i, style)
		add(`<text x="100" y="%d">%s</text>`, plotTop+18+18*i, c.system)
	}
	add(`</svg>`)
	return b.Bytes()
}
