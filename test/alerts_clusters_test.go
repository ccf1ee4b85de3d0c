//go:build e2e

package test

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
)

// clusterLabels are the target labels that distinguish clusters.
var clusterLabels = []string{"cluster", "namespace", "service"}

func TestAHealthyClusterSilencesNoAlertOfAnother(t *testing.T) {
	t.Parallel()
	healthy := map[string]string{
		"up":                             "1+0x180",
		"snakes_backup_age_seconds":      "60+0x180",
		"snakes_backup_interval_seconds": "86400+0x180",
		"snakes_database_commands_total": "0+100000x180",
		"snakes_database_errors_total":   "0+0x180",
	}
	allDown, overdue := firing{"SnakesAllDown", ""}, firing{"SnakesBackupOverdue", ""}
	for i, c := range []struct {
		name       string
		production map[string]string
		want       []firing
	}{
		{"healthy", nil, nil},
		{"down", map[string]string{"up": "0+0x180"}, []firing{allDown, {"SnakesNodeDown", "snakes-0"}}},
		{"no targets", map[string]string{"up": "1+0x60 stale"}, []firing{allDown}},
		{"old backup", map[string]string{"snakes_backup_age_seconds": "200000+0x180"}, []firing{overdue}},
		{"short interval", map[string]string{"snakes_backup_interval_seconds": "20+0x180"}, []firing{overdue}},
		{
			"errors",
			map[string]string{"snakes_database_commands_total": "0+100x180", "snakes_database_errors_total": "0+50x180"},
			[]firing{{"SnakesRedisErrors", ""}},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			production := maps.Clone(healthy)
			maps.Copy(production, c.production)
			label := clusterLabels[i%len(clusterLabels)]
			series := make(map[string]string)
			for name, metrics := range map[string]map[string]string{"production": production, "staging": healthy} {
				for metric, values := range metrics {
					series[fmt.Sprintf(`%s{job="snakes",instance="snakes-0",%s=%q}`, metric, label, name)] = values
				}
			}
			checkAlerts(t, series, true, c.want...)
		})
	}
}

func TestNoAlertAggregatesAcrossClusters(t *testing.T) {
	aggregation := regexp.MustCompile(`(absent\()?\b(?:sum|min|max|avg|count|group|on)\b[^)]*`)
	for alert, expression := range alertExpressions(t) {
		for _, m := range aggregation.FindAllStringSubmatch(expression, -1) {
			if m[1] == "" && !strings.Contains(m[0], "("+strings.Join(clusterLabels, ", ")) {
				t.Errorf("%s: %q drops one of the labels %q", alert, m[0], clusterLabels)
			}
		}
	}
}

func TestTheDashboardShowsOneClusterAtATime(t *testing.T) {
	alerts := alertExpressions(t)
	for _, label := range clusterLabels {
		if !strings.Contains(readFile(t, dashboardFile), `"name": "`+label+`"`) {
			t.Errorf("the dashboard lacks the variable %s", label)
		}
		for panel, expression := range allExpressions(t) {
			for _, selector := range askedMetric.FindAllString(expression, -1) {
				if alerts[panel] == "" && !strings.Contains(selector, label+`="$`+label+`"`) {
					t.Errorf("%s: %s does not select by %s", panel, selector, label)
				}
			}
		}
	}
}
