//go:build system

package manifests

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

const patience = time.Minute

// pod is a container of the StatefulSet, run as a kubelet would, with local directories as its
// volumes.
type pod struct {
	t         *testing.T
	container core.Container
	program   string
	files     *strings.Replacer // from paths in the container to those here
	env       []string
	address   string
}

// newPod returns the container of the manifest, in which the lines that begin with these words count.
func newPod(t *testing.T, program string, lines ...string) *pod {
	t.Helper()
	content := read(t, kubernetes)
	for _, word := range lines {
		if !bytes.Contains(content, []byte("#"+word+" - ")) {
			t.Fatalf("the manifest has no line for %s", word)
		}
		content = bytes.ReplaceAll(content, []byte("#"+word+" "), nil)
	}
	content = bytes.Replace(content, []byte("- --cluster-size=3"), nil, 1) // the test runs only one pod
	m, err := decode(t, content)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	_ = listener.Close() // for the node
	secrets := t.TempDir()
	p := &pod{t: t, container: m.set.Spec.Template.Spec.Containers[0], program: program, address: address}
	p.files = strings.NewReplacer("/etc/snakes", secrets, "/usr/bin/snakes", program, "$(POD_NAME).snakes-nodes.$(POD_NAMESPACE).svc", "localhost", "$(POD_NAMESPACE)", "default", "$(POD_NAME)", "snakes-0", m.set.Spec.ServiceName, address)
	_, port, _ := net.SplitHostPort(address)
	p.env = []string{"SNAKES_BIND=127.0.0.1", "SNAKES_PORT=" + port, "SNAKES_DATA=" + t.TempDir()}
	for _, variable := range p.container.Env {
		if variable.Value != "" {
			p.env = append(p.env, variable.Name+"="+p.files.Replace(variable.Value))
		}
	}
	writeSecrets(t, secrets)
	if output, err := p.command(program, "secret", "--ca", "/etc/snakes/ca.key").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	if err := os.Remove(filepath.Join(secrets, "ca.pem")); err != nil { // only clients get it
		t.Fatal(err)
	}
	return p
}

// writeSecrets writes the files of the secret that the manifest mounts.
func writeSecrets(t *testing.T, dir string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"*.snakes-nodes.default.svc", "snakes"}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"secret.txt": []byte("the secret of three pods\n"),
		"tokens.txt": []byte("admin the-token-of-the-pods\n"),
		"tls.crt":    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		"tls.key":    pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func (p *pod) command(args ...string) *exec.Cmd {
	for i := range args {
		args[i] = p.files.Replace(args[i])
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = p.env
	return cmd
}

// probe sends the request of a probe. Like the kubelet, it does not verify the certificate.
func (p *pod) probe(probe *core.Probe) error {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	scheme := string(cmp.Or(probe.HTTPGet.Scheme, core.URISchemeHTTP))
	response, err := (&http.Client{Transport: transport, Timeout: patience}).Get(scheme + "://" + p.address + probe.HTTPGet.Path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return errors.New(response.Status)
	}
	return nil
}

// await runs a probe until it passes, or until it fails.
func (p *pod) await(what string, probe *core.Probe, passes bool) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		err := p.probe(probe)
		if (err == nil) == passes {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("%s: got %v, want it to pass: %v", what, err, passes)
		}
	}
}

// buildProgram builds snakes. It reads the source directories first, so that the go command does not
// reuse a cached test result after they have changed. This module does not depend on package cluster,
// which does the same in TrackSources.
func buildProgram(t *testing.T) string {
	const root = "../../.."
	for _, name := range []string{"go.mod", "go.sum", "cmd", "disk", "membership", "node", "replication"} {
		if err := filepath.WalkDir(filepath.Join(root, name), func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			t.Fatal(err)
		}
	}
	program := filepath.Join(t.TempDir(), "snakes")
	if output, err := exec.Command("go", "-C", root, "build", "-o", program, "./cmd/snakes").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return program
}

// The kubelet passes no tokens or certificates, so the commands that it runs must work with any
// authentication settings.
func TestTheCommandsOfPodsWorkWithTokensAndTLS(t *testing.T) {
	program := buildProgram(t)
	for _, lines := range [][]string{nil, {"TLS"}, {"CA"}} {
		t.Run(fmt.Sprint(lines), func(t *testing.T) {
			t.Parallel()
			p := newPod(t, program, lines...)
			c := p.container
			if err := p.probe(c.LivenessProbe); err == nil {
				t.Error("a pod without a process is alive")
			}
			node := p.command(append([]string{program}, c.Args...)...)
			var log bytes.Buffer
			node.Stderr = &log
			if err := node.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				_ = errors.Join(node.Process.Kill(), node.Wait()) // it was killed
				if t.Failed() {
					t.Logf("log of the node:\n%s", log.String())
				}
			})
			p.await("startup", c.StartupProbe, true)
			p.await("liveness", c.LivenessProbe, true)
			p.await("readiness", c.ReadinessProbe, true)

			began := time.Now()
			output, err := p.command(c.Lifecycle.PreStop.Exec.Command...).CombinedOutput()
			if waited := time.Since(began); waited < 10*time.Second {
				t.Errorf("before it stops the pod waits %v, want 10s: %s", waited, output)
			}
			if err != nil {
				t.Errorf("drain: got %v, %s", err, output)
			}
			p.await("liveness before it stops", c.LivenessProbe, true)
			p.await("readiness before it stops", c.ReadinessProbe, false)
		})
	}
}
