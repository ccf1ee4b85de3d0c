package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	defaultEndpoint = "https://s3.amazonaws.com"
	// idleTimeout is how long a connection may transfer nothing. It allows for a server-side copy.
	idleTimeout = 5 * time.Minute
	// maxAttempts limits the attempts of each S3 request.
	maxAttempts = 5
)

// s3Location is a parsed s3://BUCKET/KEY?endpoint=URL&region=REGION.
type s3Location struct {
	bucket, key      string
	endpoint, region string // empty if the URL does not set them
	query            string
}

// parseS3URL parses an S3 URL. Its errors do not quote the URL, which may contain a secret key.
func parseS3URL(text string) (s3Location, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "s3" || u.Fragment != "":
		return s3Location{}, errors.New("the URL must have the form s3://BUCKET/PATH")
	case u.User != nil:
		return s3Location{}, errors.New("the URL must not contain credentials; " +
			"set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE")
	case u.Port() != "" || s3utils.CheckValidBucketName(u.Host) != nil:
		return s3Location{}, errors.New("the URL must start with s3:// and the name of a bucket; " +
			"to select a server, append ?endpoint=https://HOST:PORT")
	}
	query, err := url.ParseQuery(u.RawQuery)
	location := s3Location{
		bucket:   u.Host,
		key:      strings.TrimLeft(u.Path, "/"),
		endpoint: query.Get("endpoint"),
		region:   query.Get("region"),
		query:    u.RawQuery,
	}
	query.Del("endpoint")
	query.Del("region")
	if err != nil || len(query) > 0 {
		return s3Location{}, errors.New("the only parameters of an S3 URL are endpoint and region")
	}
	if location.endpoint != "" {
		_, err = parseEndpoint(location.endpoint)
	}
	return location, err
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	return u, nil
}

// openBucket returns the store at location, whose key must be empty or end in a slash.
func openBucket(location s3Location) (Store, error) {
	endpoint, err := parseEndpoint(cmp.Or(
		location.endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), defaultEndpoint))
	if err != nil {
		return nil, err
	}
	keys, err := findCredentials()
	if err != nil {
		return nil, err
	}
	isSecure := endpoint.Scheme == "https"
	transport, err := newTransport(isSecure)
	if err != nil {
		return nil, err
	}
	core, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:      keys,
		Secure:     isSecure,
		Transport:  transport,
		Region:     cmp.Or(location.region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		MaxRetries: maxAttempts,
	})
	if err != nil {
		return nil, fmt.Errorf("S3 endpoint %s: %w", endpoint, err)
	}
	return &bucket{s3Location: location, core: core, transport: transport}, nil
}

// findCredentials returns the credentials in the environment, or else those in the AWS credential
// files. It fails if there are none, where the S3 client would send anonymous requests.
func findCredentials() (*credentials.Credentials, error) {
	var cause error
	sources := []*credentials.Credentials{credentials.NewEnvAWS(), credentials.NewFileAWSCredentials("", "")}
	for _, keys := range sources {
		value, err := keys.GetWithContext(nil)
		if err == nil && value.AccessKeyID != "" && value.SecretAccessKey != "" {
			return keys, nil
		}
		// Other errors are not shown, because the parser quotes lines that may contain a secret key.
		if pathErr, ok := errors.AsType[*os.PathError](err); ok {
			cause = pathErr
		}
	}
	const advice = "no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
		"or set AWS_SHARED_CREDENTIALS_FILE to a valid credentials file"
	if cause != nil {
		return nil, fmt.Errorf("%s (%w)", advice, cause)
	}
	return nil, errors.New(advice)
}

// newTransport returns an HTTP transport whose connections fail after idleTimeout without progress.
func newTransport(isSecure bool) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(isSecure)
	if err != nil {
		return nil, err
	}
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleConn{conn}, nil
	}
	transport.ResponseHeaderTimeout = idleTimeout
	return transport, nil
}

// idleConn extends its deadline with each read or write.
type idleConn struct{ net.Conn }

// Read implements net.Conn.
func (c idleConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleTimeout)) // fails only if Read fails too
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c idleConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(idleTimeout)) // fails only if Write fails too
	return c.Conn.Write(p)
}
