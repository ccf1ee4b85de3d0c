package page

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The size of a chart's SVG view box, which the browser scales to fit.
const (
	plotWidth  = 180
	plotHeight = 60
)

// plotWindows are the periods that a plot can cover. The first one that includes all samples is
// used, so that the plots of a node that has just started are readable. Each is divisible into
// three whole minutes.
var plotWindows = []time.Duration{3 * time.Minute, 6 * time.Minute, plotTime}

// plot is a chart of the samples.
type plot struct {
	Title string
	Unit  string   // of the vertical axis
	Y, X  []string // the labels of the axes, from top to bottom and from left to right
	Lines []line
	Words string // a text alternative for screen readers
}

// line is a line of a plot.
type line struct {
	// Name and Now, the last value, are in the legend. Class is the CSS class.
	Name, Now, Class string
	// Points has the points of each polyline. There are several if the line has gaps.
	Points []string
	// Dots is an SVG path with the samples that have no neighbour. Browsers do not draw a polyline
	// with only one point.
	Dots string
}

// series is the source of a line.
type series struct {
	name, class string
	value       func(sample) float32
	hasGaps     bool // a value of 0 means no data
}

// timeline has the samples within a window of time.
type timeline struct {
	samples []sample
	start   int64 // Unix time
	window  time.Duration
}

func newTimeline(samples []sample, now time.Time) (t timeline) {
	for _, window := range plotWindows {
		t.window = window
		t.start = now.Add(-window).Unix()
		if len(samples) == 0 || samples[0].At >= t.start {
			break
		}
	}
	t.samples = slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return s.At < t.start })
	return t
}

// drawPlots returns all plots of the samples.
func drawPlots(samples []sample, now time.Time) []plot {
	t := newTimeline(samples, now)
	return []plot{
		t.drawPlot("Requests", "per second", formatRate,
			series{"reads", "a", func(s sample) float32 { return s.Reads }, false},
			series{"writes", "b", func(s sample) float32 { return s.Writes }, false},
			series{"failed", "bad", func(s sample) float32 { return s.Failed }, false}),
		t.drawPlot("Read latency", "milliseconds", formatMillis,
			series{"p50", "a", func(s sample) float32 { return s.ReadMedian }, true},
			series{"p99", "b", func(s sample) float32 { return s.ReadP99 }, true}),
		t.drawPlot("Write latency", "milliseconds", formatMillis,
			series{"p50", "a", func(s sample) float32 { return s.WriteMedian }, true},
			series{"p99", "b", func(s sample) float32 { return s.WriteP99 }, true}),
	}
}

func (t timeline) drawPlot(title, unit string, format func(float64) string, all ...series) plot {
	highest := 0.0
	for _, of := range all {
		highest = max(highest, t.peak(of))
	}
	top := roundUp(highest)
	minutes := int(t.window.Minutes())
	p := plot{
		Title: title, Unit: unit, Words: fmt.Sprintf("%s in the last %d minutes.", title, minutes),
		Y: []string{formatTick(top), formatTick(top / 2), "0"},
		X: []string{
			fmt.Sprintf("−%d min", minutes),
			fmt.Sprintf("−%d min", minutes*2/3),
			fmt.Sprintf("−%d min", minutes/3),
			"now",
		},
	}
	for _, of := range all {
		l := line{Name: of.name, Class: of.class, Now: "–"}
		for _, run := range t.runs(of, top) {
			if len(run) == 1 {
				l.Dots += "M" + run[0] + "h.01"
			} else {
				l.Points = append(l.Points, strings.Join(run, " "))
			}
		}
		if len(t.samples) > 0 {
			if last := of.value(t.samples[len(t.samples)-1]); last > 0 || !of.hasGaps {
				l.Now = format(float64(last))
			}
		}
		p.Words += fmt.Sprintf(" %s: now %s, peak %s.", of.name, l.Now, format(t.peak(of)))
		p.Lines = append(p.Lines, l)
	}
	return p
}

func (t timeline) peak(of series) (highest float64) {
	for _, s := range t.samples {
		highest = max(highest, float64(of.value(s)))
	}
	return highest
}

// runs returns the points of a series, split wherever samples are missing or have no value.
func (t timeline) runs(of series, top float64) (runs [][]string) {
	const maxGap = 3 * int64(sampleInterval/time.Second)
	round := func(v float64) string { return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64) }
	last := int64(0)
	isBroken := true
	for _, s := range t.samples {
		v := float64(of.value(s))
		if of.hasGaps && v == 0 {
			isBroken = true
			continue
		}
		if isBroken || s.At-last > maxGap {
			runs = append(runs, nil)
		}
		last = s.At
		isBroken = false
		x := math.Round(plotWidth * float64(s.At-t.start) / t.window.Seconds())
		y := plotHeight * (1 - v/top)
		runs[len(runs)-1] = append(runs[len(runs)-1], round(x)+","+round(y))
	}
	return runs
}

// formatTick returns the label of a round number on an axis.
func formatTick(v float64) string {
	if v >= 1000 {
		return strconv.FormatFloat(v/1000, 'f', -1, 64) + "k"
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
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
