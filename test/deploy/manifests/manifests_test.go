//go:build system

// Package manifests tests deploy/kubernetes, deploy/helm and deploy/container/compose.yaml. It decodes
// each file strictly, as the API server and docker compose do, and checks that its parts are
// consistent. It is a separate module, so that snakes does not inherit its dependencies.
package manifests

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const (
	kubernetes = "../../../deploy/kubernetes/snakes.yaml"
	compose    = "../../../deploy/container/compose.yaml"
)

// manifests are the objects of the plain manifest or of a rendered chart.
type manifests struct {
	services map[string]core.Service
	budget   policy.PodDisruptionBudget
	set      apps.StatefulSet
	secret   core.Secret
	monitor  monitoring.ServiceMonitor
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// decode decodes all documents. Unknown fields are an error.
func decode(t *testing.T, content []byte) (manifests, error) {
	t.Helper()
	m := manifests{services: make(map[string]core.Service)}
	for document := range bytes.SplitSeq(content, []byte("\n---\n")) {
		var kind meta.TypeMeta
		if err := yaml.Unmarshal(document, &kind); err != nil {
			return m, err
		}
		var err error
		switch kind.APIVersion + " " + kind.Kind {
		case "v1 Service":
			var s core.Service
			err = yaml.UnmarshalStrict(document, &s)
			m.services[s.Name] = s
		case "policy/v1 PodDisruptionBudget":
			err = yaml.UnmarshalStrict(document, &m.budget)
		case "apps/v1 StatefulSet":
			err = yaml.UnmarshalStrict(document, &m.set)
		case "v1 Secret":
			err = yaml.UnmarshalStrict(document, &m.secret)
		case "v1 ServiceAccount":
			err = yaml.UnmarshalStrict(document, new(core.ServiceAccount))
		case "monitoring.coreos.com/v1 ServiceMonitor":
			err = yaml.UnmarshalStrict(document, &m.monitor)
		default:
			t.Errorf("a document is of %s %q", kind.APIVersion, kind.Kind)
		}
		if err != nil {
			return m, err
		}
	}
	return m, nil
}

func decoded(t *testing.T) manifests {
	t.Helper()
	m, err := decode(t, read(t, kubernetes))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestFieldsThatDoNotExistAreRefused(t *testing.T) {
	wrong := bytes.Replace(read(t, kubernetes), []byte("enableServiceLinks"), []byte("enableServiceLink"), 1)
	if _, err := decode(t, wrong); err == nil || !strings.Contains(err.Error(), "enableServiceLink") {
		t.Errorf("got %v for a field that does not exist: this test sees nothing", err)
	}
}

// A scrape by annotation sends no token.
func TestManifestIsScrapedWithATokenThroughTheHeadlessService(t *testing.T) {
	m := decoded(t)
	if got, found := m.set.Spec.Template.Annotations["prometheus.io/scrape"]; found {
		t.Errorf("the pods have the annotation prometheus.io/scrape: %q", got)
	}
	_, example, _ := strings.Cut(string(read(t, "../../../node/docs/kubernetes.md")), "- job_name: snakes\n")
	example, _, _ = strings.Cut(example, "```")
	for _, want := range []string{"credentials_file:", "names: [" + m.set.Spec.ServiceName + ".", "port: 9000"} {
		if !strings.Contains(example, want) {
			t.Errorf("the job in the manual lacks %q:\n%s", want, example)
		}
	}
}

func TestServicesReachThePods(t *testing.T) {
	m := decoded(t)
	pods := m.set.Spec.Template
	ports := make(map[string]core.Protocol)
	for _, port := range pods.Spec.Containers[0].Ports {
		ports[port.Name] = port.Protocol
		if port.ContainerPort != 9000 {
			t.Errorf("port %s of the container is %d, want 9000: all is on one", port.Name, port.ContainerPort)
		}
	}
	if len(m.services) != 2 {
		t.Fatalf("got %d services, want one for clients and one for nodes", len(m.services))
	}
	for name, s := range m.services {
		for key, value := range s.Spec.Selector {
			if pods.Labels[key] != value {
				t.Errorf("service %s selects %s=%s, and pods have %q", name, key, value, pods.Labels[key])
			}
		}
		for _, port := range s.Spec.Ports {
			if got, known := ports[port.TargetPort.StrVal]; !known || got != port.Protocol || port.Port != 9000 {
				t.Errorf("service %s: port %+v is none of the container's %v", name, port, ports)
			}
		}
	}
	nodes := m.services[m.set.Spec.ServiceName]
	protocols := []core.Protocol{}
	for _, port := range nodes.Spec.Ports {
		protocols = append(protocols, port.Protocol)
	}
	if nodes.Spec.ClusterIP != core.ClusterIPNone || !nodes.Spec.PublishNotReadyAddresses || !slices.Equal(protocols, []core.Protocol{core.ProtocolTCP, core.ProtocolUDP}) {
		t.Errorf("the service of nodes: got %+v, want it headless, with those that are not ready, for TCP and UDP", nodes.Spec)
	}
	if clients := m.services["snakes"]; clients.Spec.ClusterIP == core.ClusterIPNone || clients.Spec.PublishNotReadyAddresses {
		t.Errorf("the service of clients: got %+v, want an address for those that are ready", clients.Spec)
	}
	if got := m.budget.Spec; got.MaxUnavailable == nil || got.MaxUnavailable.IntValue() != 1 || got.Selector.MatchLabels["app.kubernetes.io/name"] != pods.Labels["app.kubernetes.io/name"] {
		t.Errorf("the disruption budget: got %+v, want one pod at a time", got)
	}
}

func TestPodsJoinProbeAndKeepTheSecret(t *testing.T) {
	m := decoded(t)
	pod := m.set.Spec.Template.Spec
	c := pod.Containers[0]
	if pod.EnableServiceLinks == nil || *pod.EnableServiceLinks {
		t.Error("enableServiceLinks: want false, or SNAKES_PORT is set to what it does not mean")
	}
	if !slices.Contains(c.Args, "--join="+m.set.Spec.ServiceName) || !slices.Contains(c.Args, "--secret-file=/etc/snakes/secret.txt") {
		t.Errorf("arguments: got %q, want --join and --secret-file", c.Args)
	}
	if want := fmt.Sprint("--cluster-size=", *m.set.Spec.Replicas); !slices.Contains(c.Args, want) {
		t.Errorf("arguments: got %q, want %s, or empty pods can bootstrap a second cluster", c.Args, want)
	}
	mounts := make(map[string]core.VolumeMount)
	for _, mount := range c.VolumeMounts {
		mounts[mount.Name] = mount
	}
	if got := mounts[m.set.Spec.VolumeClaimTemplates[0].Name]; got.MountPath != "/var/lib/snakes" {
		t.Errorf("data: got %+v, want the volume where the image keeps them", got)
	}
	secret := pod.Volumes[0]
	// The file is owned by root and readable by the process's group. Package secret rejects wider
	// permissions.
	if got := mounts[secret.Name]; got.MountPath != "/etc/snakes" || secret.Secret == nil || *secret.Secret.DefaultMode != 0o440 || *pod.SecurityContext.FSGroup != *pod.SecurityContext.RunAsGroup {
		t.Errorf("secret: got %+v of %+v, want it where --secret-file looks, for the group alone", got, secret)
	}
	s := c.SecurityContext
	if !*pod.SecurityContext.RunAsNonRoot || *s.AllowPrivilegeEscalation || !*s.ReadOnlyRootFilesystem || !slices.Contains(s.Capabilities.Drop, "ALL") {
		t.Errorf("the process may do more than it has to: %+v, %+v", pod.SecurityContext, s)
	}
	if stop := c.Lifecycle.PreStop.Exec.Command; !slices.Contains(stop, "--linger=10s") || !slices.Contains(stop, "--timeout=5s") {
		t.Errorf("before it stops a pod runs %q, want it to wait 10 s for load balancers to notice", stop)
	}
	if got := m.set.Spec.MinReadySeconds; got <= 30 {
		t.Errorf("an update continues after %d s, but DNS may return the old address of a pod for 30", got)
	}
	if *pod.TerminationGracePeriodSeconds <= 45 {
		t.Errorf("a pod has %d s to stop; draining takes 5, load balancers get 10, and a surplus member needs up to 30", *pod.TerminationGracePeriodSeconds)
	}
}

func TestMembersSpreadOverZonesAndServeRedisClients(t *testing.T) {
	m := decoded(t)
	pod := m.set.Spec.Template.Spec
	var keys []string
	for _, term := range pod.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
		keys = append(keys, term.PodAffinityTerm.TopologyKey)
	}
	if !slices.Equal(keys, []string{core.LabelHostname, core.LabelTopologyZone}) {
		t.Errorf("the pods are spread by %q, want hosts and zones", keys)
	}
	if args := pod.Containers[0].Args; slices.Contains(args, "--atomic-db=0-15") || slices.Contains(args, "--keys=any") {
		t.Errorf("got the arguments %q, want the defaults for keys and databases", args)
	}
	for name, s := range m.services {
		if protocol := s.Spec.Ports[0].AppProtocol; protocol == nil || *protocol != "tcp" {
			t.Errorf("the service %s lets a mesh assume HTTP", name)
		}
	}
}

func TestComposeStartsThreeNodesThatFindEachOther(t *testing.T) {
	project, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir: t.TempDir(), ConfigFiles: []types.ConfigFile{{Filename: compose, Content: read(t, compose)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(project.Services) != 3 {
		t.Fatalf("got %d services, want 3", len(project.Services))
	}
	published := make(map[string]bool)
	for name, s := range project.Services {
		if s.HealthCheck == nil || !slices.Equal(s.HealthCheck.Test, types.HealthCheckTest{"CMD", "/usr/bin/snakes", "healthy"}) {
			t.Errorf("%s: got health check %+v; that of the image is not there if podman built it", name, s.HealthCheck)
		}
		join := s.Environment["SNAKES_JOIN"]
		if join == nil || !slices.Contains(strings.Split(*join, ","), name) || strings.Count(*join, ",") != 2 {
			t.Errorf("%s joins %v, want all three", name, join)
		}
		if size := s.Environment["SNAKES_CLUSTER_SIZE"]; size == nil || *size != "3" {
			t.Errorf("%s lacks the cluster size 3, so it can bootstrap a second cluster", name)
		}
		if len(s.Volumes) != 1 || s.Volumes[0].Target != "/var/lib/snakes" || s.Volumes[0].Source != name {
			t.Errorf("%s: got volumes %+v, want one of its own", name, s.Volumes)
		}
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" || port.Target != 9000 || published[port.Published] {
				t.Errorf("%s: got port %+v, want 9000 at another one of this machine alone", name, port)
			}
			published[port.Published] = true
		}
	}
}

func TestTheSidecarIsAReplicaThatJoinsTheMembers(t *testing.T) {
	members := decoded(t)
	var d apps.Deployment
	if err := yaml.UnmarshalStrict(read(t, "../../../deploy/kubernetes/replica-sidecar.yaml"), &d); err != nil {
		t.Fatal(err)
	}
	pod := d.Spec.Template
	c := pod.Spec.InitContainers[0]
	if c.RestartPolicy == nil || *c.RestartPolicy != core.ContainerRestartPolicyAlways {
		t.Error("the replica is not a sidecar, so the application would never start")
	}
	for _, want := range []string{"--replica", "--join=" + members.set.Spec.ServiceName} {
		if !slices.Contains(c.Args, want) {
			t.Errorf("arguments: got %q, want %s", c.Args, want)
		}
	}
	member := members.set.Spec.Template
	if want := member.Spec.Containers[0].Image; c.Image != want {
		t.Errorf("image: got %s, want that of the members, %s", c.Image, want)
	}
	if got, want := pod.Spec.Volumes[1].Secret.SecretName, member.Spec.Volumes[0].Secret.SecretName; got != want {
		t.Errorf("secret: got %s, want %s", got, want)
	}
	tokens := core.EnvVar{Name: "SNAKES_TOKEN_FILE", Value: "/etc/snakes/tokens.txt"}
	if !slices.Contains(c.Env, tokens) || !slices.Contains(member.Spec.Containers[0].Env, tokens) {
		t.Error("the replica and the members need the token file, or they do not start")
	}
	if name := "app.kubernetes.io/name"; pod.Labels[name] == member.Labels[name] {
		t.Error("the services and the disruption budget of the members select the replicas")
	}
}
