package backupstore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
)

// ageMagic is the start of every file in the binary age format.
const ageMagic = "age-encryption.org/"

// ErrEncrypted is returned by [Identities.Decrypt] for an encrypted backup if there is no identity.
var ErrEncrypted = errors.New("the backup is encrypted; pass the file with its private key as --identity FILE")

// Recipients are the public keys to which backups are encrypted. Empty means no encryption.
type Recipients []age.Recipient

// ParseRecipients parses age public keys. Each element may be a comma-separated list. Errors do not
// quote the input, which may be a private key.
func ParseRecipients(lists []string) (Recipients, error) {
	if len(lists) == 0 {
		return nil, nil
	}
	lines := strings.Fields(strings.ReplaceAll(strings.Join(lists, ","), ",", " "))
	//lint:ignore SA1019 X25519 keys are not post-quantum, but most operators have such keys.
	recipients, err := age.ParseRecipients(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		return nil, errors.New("must be an age public key, which starts with age1; generate one with age-keygen")
	}
	// Some kinds of keys cannot be combined.
	if _, err := age.Encrypt(io.Discard, recipients...); err != nil {
		return nil, fmt.Errorf("has keys that cannot be used together: %w", err)
	}
	return recipients, nil
}

// Encrypt returns a writer that encrypts to w, or passes data through if r is empty. The caller must
// close it to complete the output. That does not close w.
func (r Recipients) Encrypt(w io.Writer) (io.WriteCloser, error) {
	if len(r) == 0 {
		return plainWriter{w}, nil
	}
	return age.Encrypt(w, r...)
}

type plainWriter struct{ io.Writer }

// Close implements io.Closer.
func (plainWriter) Close() error { return nil }

// Identities are the private keys that decrypt backups.
type Identities []age.Identity

// ReadIdentities reads a file that age-keygen has written. An empty path yields no identities.
func ReadIdentities(path string) (Identities, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	identities, err := age.ParseIdentities(file)
	if err != nil {
		return nil, fmt.Errorf("%s is not an age identity file with a line that starts with AGE-SECRET-KEY-", path)
	}
	return identities, nil
}

// Decrypt returns the plaintext of r, or the content of r if it is not encrypted.
func (i Identities) Decrypt(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(len(ageMagic))
	switch {
	case err != nil && err != io.EOF:
		return nil, err
	case string(magic) != ageMagic:
		return buffered, nil
	case len(i) == 0:
		return nil, ErrEncrypted
	}
	plaintext, err := age.Decrypt(buffered, i...)
	if err != nil {
		return nil, fmt.Errorf("decrypt the backup: %w", err)
	}
	return plaintext, nil
}
