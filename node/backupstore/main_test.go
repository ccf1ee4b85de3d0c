package backupstore

import (
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

func TestMain(m *testing.M) {
	// The S3 tests set environment variables, so they cannot wait for their retries in parallel.
	minio.DefaultRetryUnit = 10 * time.Millisecond
	m.Run()
}
