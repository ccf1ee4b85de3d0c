package backupstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/protocol7/snakes/node/textfile"
)

const (
	defaultEndpoint = "https://s3.amazonaws.com"
	// defaultIdleTimeout allows a service some time to assemble the parts of an upload.
	defaultIdleTimeout = 90 * time.Second
	// maxAttempts limits the attempts of each S3 request, except as in retryThrottled.
	maxAttempts = 5
)

// s3Location is a parsed s3://BUCKET/KEY?endpoint=URL&region=REGION&credentials=role.
type s3Location struct {
	bucket, key      string
	endpoint, region string // empty if the URL does not set them
	usesRole         bool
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
		usesRole: query.Get("credentials") == "role",
		query:    u.RawQuery,
	}
	query.Del("endpoint")
	query.Del("region")
	if location.usesRole {
		query.Del("credentials")
	}
	if err != nil || len(query) > 0 {
		return s3Location{}, errors.New("the only parameters of an S3 URL are endpoint, region and credentials=role")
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

// resolve fills in the endpoint and region from the environment or the profile.
func (l *s3Location) resolve(p profile) {
	l.endpoint = cmp.Or(l.endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), p.endpoint)
	l.region = cmp.Or(l.region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p.region)
}

// Canonical returns a valid destination in a form that nodes can compare and display. It includes
// the S3 endpoint wherever that is configured.
func Canonical(destination string) string {
	location, err := parseS3URL(destination)
	if err != nil {
		return filepath.Clean(destination)
	}
	p, _ := readProfile() // Open reports the error
	location.resolve(p)
	location.key = strings.TrimSuffix(location.key, "/")
	location.query = ""
	if endpoint, err := parseEndpoint(location.endpoint); err == nil {
		location.query = "endpoint=" + endpoint.Scheme + "://" + endpoint.Host
	}
	return (&bucket{s3Location: location}).Location("")
}

// openBucket returns a client for the bucket of an S3 URL. Call below to select a prefix.
func openBucket(ctx context.Context, url string, options Options) (*bucket, error) {
	location, err := parseS3URL(url)
	if err != nil {
		return nil, err
	}
	p, err := readProfile()
	if err != nil {
		return nil, err
	}
	location.resolve(p)
	endpoint, err := parseEndpoint(cmp.Or(location.endpoint, defaultEndpoint))
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(cmp.Or(options.IdleTimeout, defaultIdleTimeout))
	if err != nil {
		return nil, err
	}
	for _, bundle := range []string{options.CAFile, cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p.caBundle)} {
		if err := trust(transport.TLSClientConfig, bundle); err != nil {
			return nil, err
		}
	}
	keys, err := findCredentials(ctx, location, p, transport)
	if err != nil {
		return nil, err
	}
	core, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:      keys,
		Secure:     endpoint.Scheme == "https",
		Transport:  transport,
		Region:     location.region,
		MaxRetries: maxAttempts,
	})
	if err != nil {
		return nil, fmt.Errorf("S3 endpoint %s: %w", endpoint, err)
	}
	if location.endpoint != "" {
		keepEndpoint(core, endpoint, location.bucket)
	}
	b := &bucket{s3Location: location, core: core, transport: transport}
	if _, err := retryThrottled(func() (string, error) { return b.findRegion(ctx) }); err != nil {
		b.Close()
		return nil, b.wrap("look up the region of", "", err)
	}
	return b, nil
}

// keepEndpoint stops the S3 client from replacing an Amazon endpoint with the dual-stack name of
// its region, which private VPC endpoints do not serve. Other services are not affected.
func keepEndpoint(core *minio.Core, endpoint *url.URL, bucket string) {
	core.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack"))
	// Only this setting keeps the name of a region that the client does not know. It rejects dots.
	isRegional := strings.HasPrefix(endpoint.Host, "s3.") && s3utils.GetRegionFromURL(*endpoint) != ""
	if isRegional && !strings.Contains(bucket, ".") {
		core.SetS3TransferAccelerate(endpoint.Host)
	}
}

// trust adds the CA certificates in the file bundle to config, unless bundle is empty.
func trust(config *tls.Config, bundle string) error {
	if bundle == "" {
		return nil
	}
	text, err := textfile.Read(bundle)
	if err == nil && config.RootCAs == nil {
		config.RootCAs, err = x509.SystemCertPool()
	}
	if err != nil {
		return fmt.Errorf("read the CA bundle for S3: %w", err)
	}
	if !config.RootCAs.AppendCertsFromPEM(text) {
		return fmt.Errorf("the CA bundle %s has no certificate in PEM format", bundle)
	}
	return nil
}

// newTransport returns an HTTP transport whose connections fail after idleTimeout without progress.
func newTransport(idleTimeout time.Duration) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, idleTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleConn{conn, idleTimeout}, nil
	}
	transport.ResponseHeaderTimeout = idleTimeout
	return transport, nil
}

// idleConn extends its deadline with each read or write.
type idleConn struct {
	net.Conn
	timeout time.Duration
}

// Read implements net.Conn.
func (c idleConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // fails only if Read fails too
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c idleConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // fails only if Write fails too
	return c.Conn.Write(p)
}
