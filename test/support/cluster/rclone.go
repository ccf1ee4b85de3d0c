package cluster

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// StartRclone starts rclone's S3 server on loopback with an empty bucket, and returns its address.
func StartRclone(t *testing.T, bucket, accessKey, secretKey string) string {
	t.Helper()
	NeedPrograms(t, "rclone")
	dir := t.TempDir()
	Must(t, os.MkdirAll(filepath.Join(dir, "data", bucket), 0o700))
	address := FreeAddress(t)
	cmd := exec.CommandContext(t.Context(),
		"rclone", "serve", "s3", "data", "--addr", address, "--auth-key", accessKey+","+secretKey)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir}
	Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills the process
	Await(t, time.Minute, "rclone", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}
