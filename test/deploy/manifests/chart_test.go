//go:build system

package manifests

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

const (
	chart     = "../../../deploy/helm/snakes"
	allValues = "testdata/values.yaml"
)

// helm runs a command that needs no cluster. The error includes its messages.
func helm(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil && os.Getenv("CI") != "true" {
		t.Skipf("this test runs helm: %v", err)
	}
	cmd := exec.Command("helm", args...)
	var messages strings.Builder
	cmd.Stderr = &messages
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("helm %q: %w\n%s%s", args, err, output, messages.String())
	}
	return output, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// render renders a release, and decodes its objects strictly.
func render(t *testing.T, release string, args ...string) manifests {
	t.Helper()
	output, err := helm(t, append([]string{"template", release, chart, "--namespace=default"}, args...)...)
	must(t, err)
	m, err := decode(t, output)
	must(t, err)
	return m
}

func (m manifests) container() core.Container { return m.set.Spec.Template.Spec.Containers[0] }

func (m manifests) env() map[string]string {
	env := make(map[string]string)
	for _, variable := range m.container().Env {
		env[variable.Name] = variable.Value
	}
	return env
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func TestChartPassesLint(t *testing.T) {
	for _, values := range []string{chart + "/values.yaml", allValues} {
		_, err := helm(t, "lint", "--strict", chart, "--values", values)
		must(t, err)
	}
}

func TestChartHasTheVersionOfTheSource(t *testing.T) {
	version := string(regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(read(t, "../../../CHANGELOG.md"))[1])
	m := render(t, "snakes")
	equal(t, "chart", m.set.Labels["helm.sh/chart"], "snakes-"+version)
	equal(t, "image", m.container().Image, "snakes:"+version)
	if !strings.Contains(string(read(t, "../../../node/docs/kubernetes.md")), "-t snakes:"+version) {
		t.Error("the guide builds another image than the chart runs")
	}
}

func TestChartAgreesWithThePlainManifest(t *testing.T) {
	settings := func(m manifests) map[string]any {
		set, pod, c := m.set.Spec, m.set.Spec.Template.Spec, m.container()
		for _, probe := range []*core.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			probe.HTTPGet = &core.HTTPGetAction{Path: probe.HTTPGet.Path}
		}
		return map[string]any{
			"rollout":   []any{set.Replicas, set.PodManagementPolicy, set.MinReadySeconds, m.budget.Spec.MaxUnavailable},
			"claims":    []any{m.set.Name, set.VolumeClaimTemplates[0].Name, set.VolumeClaimTemplates[0].Spec, c.VolumeMounts[0]},
			"probes":    []any{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe},
			"shutdown":  []any{c.Lifecycle, pod.TerminationGracePeriodSeconds},
			"security":  []any{pod.SecurityContext, c.SecurityContext, pod.AutomountServiceAccountToken},
			"container": []any{c.Image, c.Resources, pod.EnableServiceLinks},
			"joining":   m.services[set.ServiceName].Spec.PublishNotReadyAddresses,
		}
	}
	want := settings(decoded(t))
	for name, got := range settings(render(t, "snakes")) {
		equal(t, name, got, want[name])
	}
}

func TestChartSelectsOnlyItsOwnPods(t *testing.T) {
	own := render(t, "a", "--set=serviceMonitor.enabled=true")
	other := render(t, "b", `--set=podLabels.app\.kubernetes\.io/instance=a`)
	for name, selector := range map[string]labels.Set{
		"client Service":    own.services["a-snakes"].Spec.Selector,
		"headless Service":  own.services["a-snakes-nodes"].Spec.Selector,
		"StatefulSet":       own.set.Spec.Selector.MatchLabels,
		"disruption budget": own.budget.Spec.Selector.MatchLabels,
		"ServiceMonitor":    own.monitor.Spec.Selector.MatchLabels,
	} {
		selects := func(m manifests) bool { return selector.AsSelector().Matches(labels.Set(m.set.Spec.Template.Labels)) }
		if !selects(own) || selects(other) || selects(decoded(t)) {
			t.Errorf("the %s has the selector %v", name, selector)
		}
	}
}

// Existing releases could not be upgraded if any of these changed.
func TestChartKeepsItsImmutableFields(t *testing.T) {
	set := render(t, "a").set.Spec
	equal(t, "selector", set.Selector.MatchLabels, map[string]string{"app.kubernetes.io/name": "snakes", "app.kubernetes.io/instance": "a"})
	equal(t, "service", set.ServiceName, "a-snakes-nodes")
	equal(t, "claim labels", set.VolumeClaimTemplates[0].Labels, nil)
	equal(t, "claim annotations", set.VolumeClaimTemplates[0].Annotations, map[string]string{"snakes/cluster": "a-snakes-74a40bcb"})
}

func TestChartGivesEachReleaseItsOwnClusterName(t *testing.T) {
	long := strings.Repeat("x", 45)
	seen := make(map[string]bool)
	for _, r := range [][2]string{{"a", "b-c"}, {"a-b", "c"}, {"a", "c"}, {long + "1", long}, {long + "2", long}} {
		name := render(t, r[1], "--namespace", r[0]).env()["SNAKES_CLUSTER"]
		if seen[name] || !regexp.MustCompile(`^[a-z0-9-]{1,63}$`).MatchString(name) {
			t.Errorf("%q: the cluster name %q is invalid or not unique", r, name)
		}
		seen[name] = true
	}
}

func TestChartAppliesEveryValue(t *testing.T) {
	var defaults, given map[string]any
	must(t, yaml.Unmarshal(read(t, chart+"/values.yaml"), &defaults))
	must(t, yaml.Unmarshal(read(t, allValues), &given))
	equal(t, "keys of "+allValues, slices.Sorted(maps.Keys(given)), slices.Sorted(maps.Keys(defaults)))
	output, err := helm(t, "template", "a", chart, "--values", allValues)
	must(t, err)
	for _, value := range regexp.MustCompile(`my-[\w-]+`).FindAllString(string(read(t, allValues)), -1) {
		if !strings.Contains(string(output), value) {
			t.Errorf("the value %s has no effect", value)
		}
	}

	m := render(t, "a", "--values", allValues)
	equal(t, "pods", *m.set.Spec.Replicas, 7)
	equal(t, "default anti-affinity beside a node affinity", m.set.Spec.Template.Spec.Affinity.PodAntiAffinity != nil, true)
	equal(t, "probe", m.container().ReadinessProbe.HTTPGet.Scheme, core.URISchemeHTTPS)
	equal(t, "generated Secret", m.secret.Name, "")
	for name, want := range map[string]string{
		"SNAKES_CLUSTER_SIZE": "5", "SNAKES_MAX_VALUE": "10485760", "SNAKES_JOIN_ONLY": "true", "SNAKES_KEYS": "",
		"SNAKES_ALLOW_ORIGIN": "https://a.example,https://b.example", "SNAKES_LOG_FORMAT": "",
	} {
		equal(t, name, m.env()[name], want)
	}
}

func TestChartAddsCertificateNamesToThoseOfTheService(t *testing.T) {
	const service = "snakes,snakes.default,snakes.default.svc,snakes.default.svc.cluster.local"
	for values, want := range map[string]string{
		"":                                    service,
		",flags.tls-san=null":                 service,
		",flags.tls-san=a.example":            service + ",a.example",
		",flags.tls-san={a.example,10.0.0.1}": service + ",a.example,10.0.0.1",
	} {
		equal(t, values, render(t, "snakes", "--set=flags.tls-ca-key=/etc/snakes/ca.key"+values).env()["SNAKES_TLS_SAN"], want)
	}
}

func TestChartMountsTheSecretFileOnlyForItsOwnNamespace(t *testing.T) {
	for _, values := range []string{"members=1", "members=3", "existingSecret=own,tls.existingSecret=certificate"} {
		m := render(t, "snakes", "--namespace=shop", "--set", values)
		for namespace, want := range map[string]bool{"shop": true, "copy": false} {
			file := strings.ReplaceAll(m.env()["SNAKES_SECRET_FILE"], "$(CHART_POD_NAMESPACE)", namespace)
			hasFile := func(mount core.VolumeMount) bool { return mount.MountPath+"/secret.txt" == file }
			equal(t, values+" in "+namespace, slices.ContainsFunc(m.container().VolumeMounts, hasFile), want)
		}
		if join := m.env()["SNAKES_JOIN"]; strings.Contains(join, "shop") {
			t.Errorf("%s: a copy would join %s", values, join)
		}
	}
}

func TestChartScrapesEachPodOnceWithTheMonitorToken(t *testing.T) {
	m := render(t, "snakes", "--set=serviceMonitor.enabled=true")
	endpoint := m.monitor.Spec.Endpoints[0]
	for name, service := range m.services {
		scraped := slices.ContainsFunc(service.Spec.Ports, func(p core.ServicePort) bool { return p.Name == endpoint.Port })
		equal(t, "scraping "+name, scraped, service.Spec.PublishNotReadyAddresses)
	}
	credentials := endpoint.Authorization.Credentials
	equal(t, "Secret", credentials.Name, m.secret.Name)
	if line := fmt.Sprintf("\nmonitor %s ", m.secret.Data[credentials.Key]); !strings.Contains(string(m.secret.Data["tokens.txt"]), line) {
		t.Errorf("the token file lacks %q", line)
	}
}

func TestChartOmitsTheIDsOnOpenShift(t *testing.T) {
	const detected = "--api-versions=security.openshift.io/v1"
	for args, omitted := range map[string]bool{"": false, detected: true, "--set=openshift=true": true, detected + " --set=openshift=false": false} {
		s := render(t, "a", strings.Fields(args)...).set.Spec.Template.Spec.SecurityContext
		equal(t, args, []bool{s.RunAsUser == nil, s.RunAsGroup == nil, s.FSGroup == nil, *s.RunAsNonRoot}, []bool{omitted, omitted, omitted, true})
	}
}

func TestChartAcceptsEveryNodeFlagThatItDoesNotManage(t *testing.T) {
	// The chart or the image sets these, or they do not apply to members with tokens.
	excluded := strings.Fields(`bind bootstrap-expect cluster cluster-size data insecure join name
		open-to-clients port redis-dir redis-reimport replica secret-file tls-cert tls-key token-file version`)
	table := regexp.MustCompile(`(?s)generated: node flags.*?<!-- end`).Find(read(t, "../../../node/docs/reference/cli.md"))
	var want []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(?:-\\w, )?--([\\w-]+)").FindAllStringSubmatch(string(table), -1) {
		if !slices.Contains(excluded, row[1]) {
			want = append(want, row[1])
		}
	}
	var schema struct {
		Properties map[string]struct{ PropertyNames struct{ Enum []string } }
	}
	must(t, yaml.Unmarshal(read(t, chart+"/values.schema.json"), &schema))
	equal(t, "flags in values.schema.json", schema.Properties["flags"].PropertyNames.Enum, want)
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"replicas=5":                 "replicas",
		"tls.enabled=true":           "enabled",
		"serviceMonitor.enable=true": "enable",
		"resources.limit.memory=1Gi": "limit",
		"persistence.size=10GB":      "size",
		"flags.backup-too=/backups":  "backup-too",
		"flags.cluster-size=5":       "cluster-size",
		"flags.secret-file=/secret":  "secret-file",
		"clusterName=Shop":           "clusterName",
		"members=2":                  "members",
		"members=1,surplus=2":        "cannot shrink below 3",

		"tls.existingSecret=a,flags.tls-ca-key=b":     "not both",
		"fullnameOverride=" + strings.Repeat("x", 53): "at most 52",
	} {
		_, err := helm(t, "template", "a", chart, "--set", values)
		if _, message, _ := strings.Cut(fmt.Sprint(err), "\n"); !strings.Contains(message, want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}

func TestChartAcceptsTheValuesOfTheGuide(t *testing.T) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	must(t, os.WriteFile(file, regexp.MustCompile("\npersistence:[^`]*").Find(read(t, "../../../node/docs/kubernetes.md")), 0o600))
	equal(t, "backups", render(t, "snakes", "--values", file).env()["SNAKES_BACKUP_TO"], "s3://my-bucket/snakes")
}

func TestChartWorksAsASubchart(t *testing.T) {
	parent := t.TempDir()
	must(t, os.CopyFS(filepath.Join(parent, "charts", "snakes"), os.DirFS(chart)))
	const metadata = `{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: snakes, version: "*", alias: redis, condition: redis.enabled}]}`
	must(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(metadata), 0o600))
	output, err := helm(t, "template", "shop", parent, "--set=redis.enabled=true,global.domain=example.com")
	must(t, err)
	m, err := decode(t, output)
	must(t, err)
	equal(t, "name", m.set.Name, "shop-redis")
}
