package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/protocol7/snakes/node/textfile"
)

// credentialsTimeout limits the time to obtain credentials from a service or a process.
const credentialsTimeout = time.Minute

// profile has the settings of an AWS profile that the S3 client does not read itself.
type profile struct{ endpoint, region, caBundle string }

// readProfile reads the selected profile from the AWS config and credentials files, if they exist.
func readProfile() (profile, error) {
	config, err := readAWSFile("AWS_CONFIG_FILE", "config")
	if err != nil {
		return profile{}, err
	}
	keys, err := readAWSFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err != nil {
		return profile{}, err
	}
	name := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	sections := []*ini.Section{keys.Section(name), config.Section("profile " + name)}
	if name == "default" {
		sections = append(sections, config.Section(name))
	}
	var p profile
	for _, section := range sections {
		services := config.Section("services " + section.Key("services").String())
		p.endpoint = cmp.Or(
			p.endpoint, nestedEndpoint(services), nestedEndpoint(section), section.Key("endpoint_url").String())
		p.region = cmp.Or(p.region, section.Key("region").String())
		p.caBundle = cmp.Or(p.caBundle, section.Key("ca_bundle").String())
	}
	return p, nil
}

// nestedEndpoint returns the endpoint_url that is indented below "s3 =" in a section.
func nestedEndpoint(section *ini.Section) string {
	for _, line := range section.Key("s3").NestedValues() {
		if name, value, _ := strings.Cut(line, "="); strings.TrimSpace(name) == "endpoint_url" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// readAWSFile parses the file that variable names, or else the file name in ~/.aws.
func readAWSFile(variable, name string) (*ini.File, error) {
	path := os.Getenv(variable)
	isDefault := path == ""
	if home, err := os.UserHomeDir(); isDefault && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	text, err := os.ReadFile(path)
	switch {
	// A service often has no access to its home directory.
	case errors.Is(err, fs.ErrNotExist), isDefault && err != nil:
		return ini.Empty(), nil
	case err != nil:
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, textfile.ToUTF8(text))
	if err != nil { // not shown, because it quotes a line that may contain a secret key
		return nil, fmt.Errorf("%s is not a valid AWS %s file", path, name)
	}
	return file, nil
}

// findCredentials returns the credentials for location. It fails if there are none, where the S3
// client would send anonymous requests.
func findCredentials(
	ctx context.Context, location s3Location, transport *http.Transport,
) (*credentials.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	if location.usesRole {
		keys := roleCredentials(transport)
		if err := retrieve(ctx, keys, transport); err != nil {
			return nil, fmt.Errorf("no S3 credentials from the role of this instance or pod: %v", err)
		}
		return keys, nil
	}
	var cause error
	sources := []*credentials.Credentials{credentials.NewEnvAWS(), credentials.NewFileAWSCredentials("", "")}
	for _, keys := range sources {
		err := retrieve(ctx, keys, transport)
		if err == nil {
			return keys, nil
		}
		// Other errors are not shown, because the parser quotes lines that may contain a secret key.
		if pathErr, ok := errors.AsType[*os.PathError](err); ok {
			cause = pathErr
		}
	}
	const advice = "no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
		"set AWS_SHARED_CREDENTIALS_FILE to a valid credentials file in UTF-8, or add ?credentials=role to the URL"
	if cause = cmp.Or(ctx.Err(), cause); cause != nil {
		return nil, fmt.Errorf("%s (%v)", advice, cause)
	}
	return nil, errors.New(advice)
}

// roleCredentials returns the credentials of a web identity, a container or an instance, whichever
// the environment selects.
func roleCredentials(transport *http.Transport) *credentials.Credentials {
	if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		return credentials.NewIAM(os.Getenv("AWS_ENDPOINT_URL_STS"))
	}
	direct := transport.Clone()
	direct.Proxy = nil // a proxy would return the credentials of its own machine
	direct.DisableKeepAlives = true
	role := &credentials.IAM{Client: &http.Client{Transport: direct}}
	if os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") == "" {
		role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	}
	return credentials.New(role)
}

// retrieve fills the cache of keys. It returns when ctx is done, which a credential_process ignores.
func retrieve(ctx context.Context, keys *credentials.Credentials, transport *http.Transport) error {
	result := make(chan error, 1)
	go func() {
		client := &http.Client{Transport: transport}
		value, err := keys.GetWithContext(&credentials.CredContext{Context: ctx, Client: client})
		if err == nil && (value.AccessKeyID == "" || value.SecretAccessKey == "") {
			err = errors.New("the access key is empty")
		}
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
