package metrics_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/health/crashes"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/service/backups"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/reference"
)

func TestReferencePageIsCurrent(t *testing.T) {
	families := scrapeEveryMetric(t)
	table := reference.Header("Metric", "Meaning")
	for _, name := range slices.Sorted(maps.Keys(families)) {
		if !strings.HasPrefix(name, "snakes_") {
			continue
		}
		family := families[name]
		var labels []string
		for _, label := range family.Metric[0].Label {
			labels = append(labels, label.GetName())
		}
		series := reference.Code(name)
		if labels != nil {
			series += "<br>" + reference.Code("{"+strings.Join(labels, ",")+"}")
		}
		if kind := family.GetType(); kind != impliedType(name) {
			series += "<br>" + strings.ToLower(kind.String())
		}
		table += reference.Row(series, reference.Sentence(family.GetHelp()))
	}
	reference.Check(t, "../../../docs/reference/metrics.md", map[string]string{"metrics": table})
}

// impliedType returns the type of a metric for which the reference page states none.
func impliedType(name string) dto.MetricType {
	if strings.HasSuffix(name, "_total") {
		return dto.MetricType_COUNTER
	}
	return dto.MetricType_GAUGE
}

// Some metrics exist only in certain states. The source shows whether the scrape has missed any.
func TestReferencePageOmitsNoMetric(t *testing.T) {
	families := scrapeEveryMetric(t)
	declaration := regexp.MustCompile(`(?:write(?:Gauge|Counter)\(\s*"|"snakes_)(\w+)"`)
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range declaration.FindAllStringSubmatch(string(source), -1) {
			if families["snakes_"+found[1]] == nil {
				t.Errorf("%s: add a cause for snakes_%s, or add its source to scrapeEveryMetric", file, found[1])
			}
		}
	}
}

// oneKey is a store with one key in database 1.
type oneKey struct{}

func (oneKey) Usage(string) disk.Usage       { return disk.Usage{Keys: 1} }
func (oneKey) DatabaseOf(string) int         { return 1 }
func (oneKey) Databases() map[int]disk.Usage { return map[int]disk.Usage{1: {Keys: 1}} }
func (oneKey) Expired() uint64               { return 0 }

// scrapeEveryMetric scrapes a node that uses every feature after each cause, and merges the results.
func scrapeEveryMetric(t *testing.T) map[string]*dto.MetricFamily {
	t.Helper()
	f := newFake()
	m := f.metrics
	m.NewCommands(nil)
	m.AddApplications(oneKey{}, func() []token.Grant {
		return []token.Grant{{Role: token.Write, Name: "cache", Prefix: "1/", MaxSize: 1, Evict: true}}
	})
	m.Applications.CountDatabase(1, metrics.Traffic{Requests: 1})
	m.AddDatabases(func(token.Grant) []metrics.DatabaseStats { return make([]metrics.DatabaseStats, 1) })
	m.AddCrashes(new(crashes.History).Stats)
	m.AddIndex(func() metrics.Index { return metrics.Index{} })
	m.AddPubSub(func() pubsub.Stats { return pubsub.Stats{Disconnects: map[pubsub.Reason]uint64{pubsub.Slow: 1}} })
	m.AddBackups(func() backups.Stats {
		return backups.Stats{Last: new(client.BackupInfo)}
	})
	all := make(map[string]*dto.MetricFamily)
	for _, c := range causes {
		c.make(f)
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(f.text(t)))
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(all, families)
	}
	return all
}
