//go:build e2e

package test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	s3Bucket    = "backups"
	s3AccessKey = "test-access-key"
	s3SecretKey = "test-secret-key"
)

// incompleteBackup matches the names of backups that have only some of the keys of the test's shop.
var incompleteBackup = regexp.MustCompile(`-([2-9]|10)keys\.backup`)

// s3Server is a server on loopback, behind a proxy that can hold up an upload. The proxy rejects
// incomplete backups, so that the stored files do not depend on whether backups overlap with a flush.
type s3Server struct {
	t    *testing.T
	core *minio.Core
	// env directs snakes to the proxy.
	env []string
	// If holdNext is set, the next upload of a second part blocks until its client is gone, and
	// signals held.
	holdNext atomic.Bool
	held     chan struct{}
}

// startSeaweedFS starts SeaweedFS without a bucket, and returns the address of its S3 server.
func startSeaweedFS(t *testing.T) string {
	t.Helper()
	cluster.NeedPrograms(t, "weed")
	dir := t.TempDir()
	identities := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, s3AccessKey, s3SecretKey)
	must(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	args := []string{
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=30", "-volume.minFreeSpace=100MiB",
		"-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
	}
	var address string
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{"port.grpc", "port"} {
			address = cluster.FreeAddress(t)
			_, port, _ := net.SplitHostPort(address)
			args = append(args, fmt.Sprintf("-%s.%s=%s", service, flag, port))
		}
	}
	cmd := exec.Command("weed", args...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir}
	startServer(t, cmd, filepath.Join(dir, "log"))
	return address
}

func connectS3(t *testing.T, address string) *s3Server {
	s := &s3Server{t: t, held: make(chan struct{}, 1)}
	var err error
	s.core, err = minio.NewCore(address, &minio.Options{
		Creds: credentials.NewStaticV4(s3AccessKey, s3SecretKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	must(t, err)
	cluster.Await(t, 3*time.Minute, "the S3 server", func() error {
		if exists, err := s.core.BucketExists(t.Context(), s3Bucket); err == nil && exists {
			return nil
		}
		return s.core.MakeBucket(t.Context(), s3Bucket, minio.MakeBucketOptions{})
	})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if incompleteBackup.MatchString(r.URL.Path) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		isUpload := r.URL.Query().Get("partNumber") == "2"
		if isUpload && s.holdNext.CompareAndSwap(true, false) {
			_, _ = io.Copy(io.Discard, r.Body) // only then does net/http notice a disconnect
			s.held <- struct{}{}
			<-r.Context().Done()
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.env = []string{
		"AWS_ENDPOINT_URL_S3=" + proxy.URL, "AWS_ACCESS_KEY_ID=" + s3AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3SecretKey,
		"AWS_SESSION_TOKEN=", "AWS_REGION=",
	}
	return s
}

// list returns the names of the backups and of the unfinished uploads below a prefix, sorted.
func (s *s3Server) list(prefix string) (objects, uploads []string) {
	s.t.Helper()
	for object := range s.core.ListObjectsIter(s.t.Context(), s3Bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		must(s.t, object.Err)
		if !strings.HasSuffix(object.Key, ".json") {
			objects = append(objects, strings.TrimPrefix(object.Key, prefix))
		}
	}
	found, err := s.core.ListMultipartUploads(s.t.Context(), s3Bucket, prefix, "", "", "/", 1000)
	must(s.t, err)
	for _, upload := range found.Uploads {
		uploads = append(uploads, upload.Key)
	}
	slices.Sort(objects)
	return objects, uploads
}

// snakes runs a client command with access to the server. It returns all output.
func (s *s3Server) snakes(n *cluster.Node, args ...string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), cluster.Binary(s.t), append(args, "--server", "http://"+n.Addr())...)
	cmd.Env = s.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("snakes %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// awaitOutput repeats a client command until it succeeds and its output contains want.
func (s *s3Server) awaitOutput(n *cluster.Node, want string, args ...string) {
	s.t.Helper()
	cluster.Await(s.t, 3*time.Minute, "snakes "+args[0], func() error {
		out, err := s.snakes(n, args...)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("got %q, want %q in it", out, want)
		}
		return err
	})
}

// newAgeKey returns a public key, and the path of a file with its private key.
func newAgeKey(t *testing.T) (recipient, identityFile string) {
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	identityFile = filepath.Join(t.TempDir(), "key.txt")
	must(t, os.WriteFile(identityFile, []byte(identity.String()+"\n"), 0o600))
	return identity.Recipient().String(), identityFile
}

func TestScheduledBackupsToS3SurviveAKillAndRestoreOneDatabase(t *testing.T) {
	t.Parallel()
	t.Run("SeaweedFS", func(t *testing.T) { testScheduledBackups(t, connectS3(t, startSeaweedFS(t))) })
	t.Run("rclone", func(t *testing.T) {
		testScheduledBackups(t, connectS3(t, cluster.StartRclone(t, s3Bucket, s3AccessKey, s3SecretKey)))
	})
}

func testScheduledBackups(t *testing.T, s3 *s3Server) {
	recipient, identity := newAgeKey(t)
	const destination = "s3://" + s3Bucket + "/prod/"
	foreign := backupstore.Name{Owner: backupstore.OwnerOf("other", "id"), Sequence: 1, Time: time.Now()}.String()
	_, err := s3.core.PutObject(t.Context(), s3Bucket, "prod/"+foreign, strings.NewReader("x"), 1, "", "",
		minio.PutObjectOptions{DisableContentSha256: true})
	must(t, err)
	c := cluster.New(t, cluster.Options{Nodes: 3, Env: s3.env, Args: []string{
		"--backup-to", destination, "--backup-interval", "4s", "--backup-keep", "2",
		"--backup-recipient", recipient,
	}})
	c.Start()
	// The shop has database 1, with enough data for two parts. The blog has database 2.
	const shopKeys = 10
	blob := strings.Repeat(rand.Text(), 1_000_000/26)
	for i := range shopKeys {
		must(t, c.Node(0).Retry(http.MethodPut, fmt.Sprint("/1/blob", i), blob).Expect(http.StatusCreated))
	}
	must(t, c.Node(0).Retry(http.MethodPut, "/2/counter", "0").Expect(http.StatusCreated))

	s3.holdNext.Store(true)
	select {
	case <-s3.held:
	case <-time.After(3 * time.Minute):
		t.Fatal("no node uploads a backup")
	}
	var uploader *cluster.Node
	var before, unfinished []string
	c.Await(3*time.Minute, "exactly one node to take a backup", func() error {
		running := slices.DeleteFunc(c.Nodes(), func(n *cluster.Node) bool {
			return checkMetric(n, "snakes_backup_running 1") != nil
		})
		before, unfinished = s3.list("prod/")
		if len(running) != 1 || len(unfinished) == 0 {
			return fmt.Errorf("got the nodes %v and the uploads %q", running, unfinished)
		}
		uploader = running[0]
		return nil
	})
	uploader.Kill()
	n := others(c, uploader)[0]

	c.Await(3*time.Minute, "two new backups, and nothing older of this cluster", func() error {
		objects, uploads := s3.list("prod/")
		isOutdated := func(name string) bool {
			return name != foreign && (slices.Contains(before, name) || !strings.HasSuffix(name, "-11keys.backup.age"))
		}
		if len(objects) != 3 || !slices.Contains(objects, foreign) || slices.ContainsFunc(objects, isOutdated) ||
			slices.Contains(uploads, unfinished[0]) {
			return fmt.Errorf("got objects %q and uploads %q", objects, uploads)
		}
		return nil
	})
	c.Await(time.Minute, "status and the web UI to show the last backup", func() error {
		status, _ := s3.snakes(n, "status") // the failed member sets the exit code
		page := n.Do(http.MethodGet, "/-/ui/", "").Body
		if !strings.Contains(status, " 11 keys, ") || !strings.Contains(page, "Last backup</dt><dd><time") ||
			!strings.Contains(page, "s3://backups/prod") || !strings.Contains(page, ", encrypted") || strings.Contains(status, "could not be removed") {
			return fmt.Errorf("got the status %s and the page %s", status, page)
		}
		return nil
	})

	increments, stopBlog := keepCounting(t, n, "2")
	defer stopBlog()
	c.Await(3*time.Minute, "FLUSHDB", func() error {
		_, err := doInDatabase(n, "1", "flushdb")
		return err
	})
	must(t, n.Retry(http.MethodGet, "/1/blob0", "").Expect(http.StatusNotFound))

	// Retention keeps the last backup from before the flush, although two later ones exist.
	var good string
	c.Await(3*time.Minute, "two backups after the flush", func() error {
		objects, _ := s3.list("prod/")
		objects = slices.DeleteFunc(objects, func(name string) bool { return name == foreign })
		isAfterFlush := func(name string) bool { return strings.HasSuffix(name, "-1keys.backup.age") }
		first := slices.IndexFunc(objects, isAfterFlush)
		if first < 1 || len(objects) != first+2 || !isAfterFlush(objects[first+1]) ||
			!strings.HasSuffix(objects[0], "-11keys.backup.age") {
			return fmt.Errorf("got %q", objects)
		}
		good = destination + objects[0]
		return nil
	})
	if out, err := s3.snakes(n, "restore", good, "--db", "1"); err == nil || !strings.Contains(out, "--identity") {
		t.Errorf("restore without the private key: got %q, %v", out, err)
	}
	s3.awaitOutput(n, "restored", "restore", good, "--identity", identity, "--db", "1", "--replace", "--yes")
	for i := range shopKeys {
		must(t, n.Retry(http.MethodGet, fmt.Sprint("/1/blob", i), "").Expect(http.StatusOK, blob))
	}
	restored := increments.Load()
	c.Await(3*time.Minute, "the blog to continue", func() error {
		if increments.Load() < restored+3 {
			return errors.New("it has not written since the restore")
		}
		return nil
	})

	// The backup command writes to S3 too, and restore finds the newest backup below a prefix.
	s3.awaitOutput(n, "saved as", "backup", "s3://"+s3Bucket+"/manual/")
	s3.awaitOutput(n, "-11keys.backup\n", "restore", "s3://"+s3Bucket+"/manual", "--replace", "--dry-run")
}

// keepCounting increments a counter until stop is called, and counts the successful increments. It
// fails the test if the counter loses one. An increment that fails may or may not take effect.
func keepCounting(t *testing.T, n *cluster.Node, database string) (succeeded *atomic.Int64, stop func()) {
	succeeded = new(atomic.Int64)
	var last, failed int64
	return succeeded, cluster.Repeat(20*time.Millisecond, func() {
		reply, err := doInDatabase(n, database, "incr", "counter")
		if err != nil {
			failed++
			return
		}
		got, _ := strconv.ParseInt(string(reply), 10, 64) // 0 fails below
		if most := succeeded.Add(1) + failed; got <= last || got > most {
			t.Errorf("INCR: got %q, want %d to %d", reply, last+1, most)
		}
		last = got
	})
}

// doInDatabase sends a Redis command over a new connection, because a node closes connections while
// it is not ready.
func doInDatabase(n *cluster.Node, database string, args ...string) ([]byte, error) {
	raw, err := net.Dial("tcp", n.Addr())
	if err != nil {
		return nil, err
	}
	defer raw.Close()
	conn := redis.NewConn(raw)
	if _, err := conn.Do("select", database); err != nil {
		return nil, err
	}
	return conn.Do(args...)
}

// Prometheus runs with the manual's scrape configuration for TLS and tokens.
func TestAlertsFireInPrometheusWhenBackupsStop(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "prometheus")
	dir := t.TempDir()
	file := func(name, content string) string {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		return filepath.Join(dir, name)
	}
	a := newAuthority(t)
	a.sign(1, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	file("ca.pem", readFile(t, a.file))
	file("prometheus.token", monitorToken+"\n")
	file("alerts.yml", readFile(t, rulesFile))
	destination := filepath.Join(dir, "backups")
	must(t, os.Mkdir(destination, 0o700))
	n := cluster.New(t, cluster.Options{Nodes: 1}).Node(0)
	giveSecret(t, n, oldSecret)
	n.Start("--tls-cert", filepath.Join(dir, "cert.pem"), "--tls-key", filepath.Join(dir, "key.pem"),
		"--token-file", file("tokens.txt", "monitor "+monitorToken+"\n"),
		"--backup-to", destination, "--backup-interval", "2s")

	_, example, _ := strings.Cut(readFile(t, "../node/docs/operations.md"), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	example = regexp.MustCompile(`targets: \[.*\]\}`).ReplaceAllString(example, `targets: ["`+n.Addr()+`"]}`)
	p := startPrometheusIn(t, dir, "global: {scrape_interval: 1s, evaluation_interval: 1s}\n"+example)
	await := func(expression string) {
		t.Helper()
		cluster.Await(t, 2*time.Minute, expression, func() error {
			if found, err := p.query(expression); err != nil || len(found) == 0 {
				return fmt.Errorf("no result: %w", err)
			}
			return nil
		})
	}
	const isQuiet = `snakes_backup_size_bytes > 0 unless on() ALERTS{alertname="SnakesBackupOverdue"}`
	await(isQuiet + ` unless on() ALERTS{alertname="SnakesBackupFailed"}`)
	must(t, os.Rename(destination, destination+".unmounted"))
	await(`ALERTS{alertname="SnakesBackupOverdue",alertstate="firing"}`)
	await(`ALERTS{alertname="SnakesBackupFailed",alertstate="firing"}`)
	must(t, os.Rename(destination+".unmounted", destination))
	await(isQuiet)
}
