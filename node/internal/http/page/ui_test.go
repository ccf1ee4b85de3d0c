package page

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/verdict"
)

func TestHistoryKeepsTheSpanAndNoMore(t *testing.T) {
	var h history
	steps := int64(plotTime / sampleInterval)
	for i := range 3 * steps {
		h.addSample(sample{At: i * int64(sampleInterval/time.Second)})
	}
	got := h.allSamples()
	if int64(len(got)) != steps || got[0].At != 2*steps*5 || cap(got) > 2*int(steps) {
		t.Errorf("got %d samples from %d on, want %d from %d on", len(got), got[0].At, steps, 2*steps*5)
	}
}

func TestPlotsHaveGapsWhereNothingWasMeasured(t *testing.T) {
	now := time.Unix(10_000, 0)
	samples := []sample{
		{At: 9000, Reads: 500}, // too long ago
		{At: 9100, Reads: 10, ReadP99: 1},
		{At: 9105, Reads: 20, ReadP99: 2},
		{At: 9110},
		{At: 9115, Reads: 5, ReadP99: 4},
		{At: 9900, Reads: 8, ReadP99: 8},
		{At: 9905, Reads: 7, ReadP99: 8, Failed: 1},
	}
	all := drawPlots(samples, now)
	if got := len(all[0].Lines[0].Points); got != 2 {
		t.Errorf("the rate has %d pieces, want 2: the node was away for a while", got)
	}
	if got := all[1].Lines[1]; fmt.Sprint(got.Points) != "[0,52.5 1,45 160,0 161,0]" || len(got.Points) != 2 || got.Dots != "M3,30h.01" {
		t.Errorf("the p99 of reads is %+v, want two lines and a dot for the single sample between them", got)
	}
	if got, want := fmt.Sprint(all[0].Y, all[0].X), "[20 10 0] [−15 min −10 min −5 min now]"; got != want {
		t.Errorf("the axes are %s, want %s", got, want)
	}
	if got, want := fmt.Sprint(drawPlots(samples[5:], now)[0].X), "[−3 min −2 min −1 min now]"; got != want {
		t.Errorf("the time axis of a node that has just started is %s, want %s", got, want)
	}
	if got, want := all[1].Words, "Read latency in the last 15 minutes. p50: now –, peak 0.00 ms. p99: now 8.00 ms, peak 8.00 ms."; !strings.HasPrefix(got, want) {
		t.Errorf("in words: %q, want %q", got, want)
	}
	if empty := drawPlots(nil, now); len(empty) != 3 || empty[0].Lines[0].Points != nil || empty[0].Y[0] != "1" {
		t.Errorf("of no samples: %+v", empty)
	}
}

func TestNumbersAreShort(t *testing.T) {
	for got, want := range map[string]string{
		formatCount(0): "0", formatCount(999): "999", formatCount(1000): "1,000", formatCount(1234567): "1,234,567",
		formatSize(0): "0 B", formatSize(999): "999 B", formatSize(1000): "1.0 kB", formatSize(9_949_999): "9.9 MB", formatSize(45_400_000_000): "45 GB", formatSize(999_600_000): "1.0 GB",
		formatMillis(.123): "0.12 ms", formatMillis(12.34): "12.3 ms", formatMillis(123.4): "123 ms", formatMillis(-1234): "-1.2 s", formatMillis(65_000): "65 s", formatMillisBriefly(.04): "0.0 ms", formatMillisBriefly(9.94): "9.9 ms", formatMillisBriefly(9.95): "10 ms", formatMillisBriefly(999.6): "1000 ms", formatMillisBriefly(1100): "1.1 s",
		formatSignedMillis(.5): "+0.50 ms", formatSignedMillis(-.5): "−0.50 ms",
		fmt.Sprint(roundUp(0), roundUp(3.2), roundUp(11), roundUp(900)): "1 4 15 1000",
		formatAge(time.Unix(0, 0), time.Unix(59, 0)):                    "59 s", formatAge(time.Unix(0, 0), time.Unix(3599, 0)): "59 min",
		formatAge(time.Unix(0, 0), time.Unix(47*3600, 0)): "47 h", formatAge(time.Unix(0, 0), time.Unix(48*3600, 0)): "2 d", formatAge(time.Unix(9, 0), time.Unix(0, 0)): "0 s",
		fmt.Sprint(isNearlyFull(11, 100), isNearlyFull(9, 100), isNearlyFull(0, 0)): "false true false",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADomainThatAllShareIsLeftOutInTheMatrix(t *testing.T) {
	for names, want := range map[string]string{
		"a.example.org b.example.org": "a b", "a.example.org b.example.com": "a.example.org b.example.com", "a b": "a b", "a.x b": "a.x b",
		"10.0.0.1 10.0.0.1": "10.0.0.1 10.0.0.1", "a.x": "a", "a-9000 b-9001": "a-9000 b-9001",
	} {
		var members []row
		for name := range strings.FieldsSeq(names) {
			members = append(members, row{Name: name})
		}
		if got := strings.Join(shortNames(members), " "); got != want {
			t.Errorf("short names of %s: got %s, want %s", names, got, want)
		}
	}
}

func TestEachVerdictHasATitleAnIconAndAClassOfItsOwn(t *testing.T) {
	seen := make(map[string]bool)
	for _, word := range append([]verdict.Word{"SOMETHING NEW"}, verdict.Words...) {
		s := state{Self: "n0", Now: time.Unix(0, 0), Verdict: verdict.Verdict{Word: word, Sentence: "It is so.", Problems: []verdict.Problem{{
			Word: word, What: "This is wrong.", Do: "Do that.", Command: "snakes status", LastResort: &verdict.Step{Do: "Else do this:", Command: "snakes forget n1"},
		}}}}
		icon := assetPath(iconName(word))
		var b bytes.Buffer
		if err := writePage(&b, s, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"<title>" + string(word) + " · snakes on n0</title>", `href="` + icon + `"`, `class="card verdict ` + className(word) + `"`, "This is wrong. <b>Do that.</b>", ">snakes status<", ">Else do this:<", ">snakes forget n1<"} {
			if !strings.Contains(b.String(), want) {
				t.Errorf("%s: the page has no %s", word, want)
			}
		}
		for _, own := range []string{icon, className(word), string(assets[iconName(word)].content)} {
			if seen[own] || own == "" {
				t.Errorf("%s shares %s", word, own)
			}
			seen[own] = true
		}
		for id, part := range renderParts(s) {
			if !strings.Contains(b.String(), part) {
				t.Errorf("%s: the page lacks what its part %s would become", word, id)
			}
		}
	}
}

func TestAWarningIsNotLabelledOK(t *testing.T) {
	for severity, want := range map[verdict.Severity][]string{
		verdict.SeverityWarning: {"<title>WARNING · ", "</i>WARNING</h3>", `class="card verdict warning"`, ">WARNING</span>", "icon-warning-"},
		verdict.SeverityOK:      {"<title>OK · ", "</i>OK</h3>", ">NOTE</span>"},
	} {
		s := state{Verdict: verdict.Verdict{Word: verdict.OK, Severity: severity, Problems: []verdict.Problem{{Word: verdict.OK, Severity: severity, What: "A problem."}}}}
		var b bytes.Buffer
		if err := writePage(&b, s, nil, nil); err != nil {
			t.Fatal(err)
		}
		expectText(t, b.String(), want...)
	}
}

// brokenWriter fails every write.
type brokenWriter struct{}

func (brokenWriter) Write([]byte) (int, error) { return 0, fmt.Errorf("closed") }

func TestALookUpBeginsWhenAllBeforeItWasSent(t *testing.T) {
	var b bytes.Buffer
	var order []string
	err := writePage(&b, state{Now: time.Unix(0, 0), Banner: banner{MayRead: true}}, func() { order = append(order, fmt.Sprint("flush ", strings.Contains(b.String(), "h-members"))) },
		func() lookup {
			order = append(order, "look up")
			return lookup{Key: "foo", Why: "none has it"}
		})
	if err != nil || fmt.Sprint(order) != "[flush true look up]" || !strings.Contains(b.String(), "none has it.") {
		t.Errorf("got %v, %q", err, order)
	}
	if err := writePage(brokenWriter{}, state{}, func() {}, func() lookup { t.Error("looked up for nobody"); return lookup{} }); err == nil {
		t.Error("no error for a reader that is gone")
	}
}
