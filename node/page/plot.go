package page

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// The plots are drawn in a box of this many units, which the page stretches.
const (
	plotWidth  = int64(plotTime / sampleInterval) // one unit for each sample
	plotHeight = 60
)

// plot is a diagram of the samples of the last plotTime.
type plot struct {
	Title string
	Top   string // the value at the upper edge
	Lines []line
	Words string // the content of the diagram as text
}

// line is a line of a plot.
type line struct {
	// Name and Now, the last value, are in the legend. Class is the CSS class.
	Name, Now, Class string
	// Points has the points of each polyline. There are several if the line has gaps.
	Points []string
}

// series is the source of a line.
type series struct {
	name, class string
	value       func(sample) float32
	hasGaps     bool // a value of 0 means that there is none
}

// drawPlots returns all plots of the samples.
func drawPlots(samples []sample, now time.Time) []plot {
	return []plot{
		drawPlot("Requests", formatRate, samples, now,
			series{"reads", "a", func(s sample) float32 { return s.Reads }, false},
			series{"writes", "b", func(s sample) float32 { return s.Writes }, false},
			series{"failed", "bad", func(s sample) float32 { return s.Failed }, false}),
		drawPlot("Read latency", formatMillis, samples, now,
			series{"p99", "a", func(s sample) float32 { return s.ReadP99 }, true},
			series{"p50", "a thin", func(s sample) float32 { return s.ReadMedian }, true}),
		drawPlot("Write latency", formatMillis, samples, now,
			series{"p99", "b", func(s sample) float32 { return s.WriteP99 }, true},
			series{"p50", "b thin", func(s sample) float32 { return s.WriteMedian }, true}),
	}
}

func drawPlot(title string, format func(float64) string, samples []sample, now time.Time, all ...series) plot {
	highest := float32(0)
	for _, s := range samples {
		for _, of := range all {
			highest = max(highest, of.value(s))
		}
	}
	top := roundUp(float64(highest))
	p := plot{Title: title, Top: format(top), Words: title + " in the last 15 minutes."}
	for _, of := range all {
		l := line{Name: of.name, Class: of.class, Now: "–"}
		var highest float32
		l.Points, highest = of.draw(samples, now.Unix()-int64(plotTime/time.Second), top)
		if len(samples) > 0 {
			if last := of.value(samples[len(samples)-1]); last > 0 || !of.hasGaps {
				l.Now = format(float64(last))
			}
		}
		p.Words += fmt.Sprintf(" %s: now %s, peak %s.", of.name, l.Now, format(float64(highest)))
		p.Lines = append(p.Lines, l)
	}
	return p
}

// draw returns the points of the samples from start on, and the highest value. A gap of some
// samples ends a polyline.
func (of series) draw(samples []sample, start int64, top float64) (polylines []string, highest float32) {
	var points []byte // of the present polyline
	endPolyline := func() {
		if len(points) > 0 {
			polylines = append(polylines, string(points))
		}
		points = nil
	}
	last := int64(0)
	for _, s := range samples {
		v := of.value(s)
		isGap := of.hasGaps && v == 0
		if s.At < start {
			continue
		}
		if isGap || s.At-last > 3*int64(sampleInterval/time.Second) {
			endPolyline()
		}
		last = s.At
		if isGap {
			continue
		}
		x := float64(s.At-start) / sampleInterval.Seconds()
		y := plotHeight * (1 - float64(v)/top)
		points = append(strconv.AppendFloat(points, math.Round(x), 'f', -1, 64), ',')
		points = append(strconv.AppendFloat(points, math.Round(y*10)/10, 'f', -1, 64), ' ')
		highest = max(highest, v)
	}
	endPolyline()
	return polylines, highest
}

// roundUp returns a round number that is at least v and at least 1.
func roundUp(v float64) float64 {
	if v <= 1 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, step := range []float64{1, 1.5, 2, 3, 4, 5, 6, 8} {
		if v <= step*power {
			return step * power
		}
	}
	return 10 * power
}
