package backupstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialProcess is a credentials.Provider that runs the credential_process of a profile. The S3
// client's own provider rejects a command without arguments, and cannot stop one that hangs.
//
// Errors quote neither the command nor its output, because both may contain secrets.
type credentialProcess struct {
	credentials.Expiry
	command string
	expires bool
}

// IsExpired implements credentials.Provider.
func (p *credentialProcess) IsExpired() bool { return p.expires && p.Expiry.IsExpired() }

// Retrieve implements credentials.Provider.
func (p *credentialProcess) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(&credentials.CredContext{})
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *credentialProcess) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	output, err := p.run(cmp.Or(cc.Context, context.Background()))
	if err != nil {
		return credentials.Value{}, fmt.Errorf("credential_process: %v; run the command yourself to see why", err)
	}
	var keys struct{ AccessKeyID, SecretAccessKey, SessionToken, Expiration string }
	if json.Unmarshal(output, &keys) != nil || keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return credentials.Value{}, errors.New(
			"credential_process must print JSON with AccessKeyId and SecretAccessKey")
	}
	p.expires = keys.Expiration != ""
	if p.expires {
		expiration, err := time.Parse(time.RFC3339, keys.Expiration)
		if err != nil {
			return credentials.Value{}, errors.New("credential_process must print its Expiration in RFC 3339 format")
		}
		p.SetExpiration(expiration, credentials.DefaultExpiryWindow)
	}
	return credentials.Value{
		AccessKeyID:     keys.AccessKeyID,
		SecretAccessKey: keys.SecretAccessKey,
		SessionToken:    keys.SessionToken,
		SignerType:      credentials.SignatureV4,
	}, nil
}

// run returns the standard output of the command.
func (p *credentialProcess) run(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	args := splitCommand(p.command)
	// cleanValue removes the quotes around a path with spaces if no argument follows.
	if _, err := exec.LookPath(p.command); err == nil || len(args) == 0 {
		args = []string{p.command}
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = time.Second // in case a child of the command keeps its output open
	output, err := cmd.Output()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return output, nil
	}
	// If the command did not start, only the outer error contains its name.
	return nil, cmp.Or(ctx.Err(), errors.Unwrap(err), err)
}

// splitCommand splits a command line at the spaces outside of single or double quotes, and removes
// the quotes. Backslashes are literal, as in Windows paths.
func splitCommand(line string) []string {
	var args []string
	var arg strings.Builder
	var quote rune
	inArg := false
	for _, c := range line + " " {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote, inArg = c, true
		case quote != 0 || !unicode.IsSpace(c):
			arg.WriteRune(c)
			inArg = true
		case inArg:
			args = append(args, arg.String())
			arg.Reset()
			inArg = false
		}
	}
	if quote != 0 {
		return strings.Fields(line) // an unmatched quote is an ordinary character, as in /home/o'neil
	}
	return args
}
