package backupstore

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/textfile"
)

const (
	// ageMagic is the start of every file in the binary age format.
	ageMagic = "age-encryption.org/"
	// byteOrderMark is what some editors put at the start of a file in UTF-8.
	byteOrderMark = "\uFEFF"
	// peekSize is enough to find the armor header after some blank lines.
	peekSize = 128
	// maxIdentityFile is the maximum size of a file with private keys.
	maxIdentityFile = 1 << 20
)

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

// Fingerprint returns a short hash of the set of keys. It is empty if there are none.
func (r Recipients) Fingerprint() string {
	if len(r) == 0 {
		return ""
	}
	var keys []string
	for _, recipient := range r {
		keys = append(keys, fmt.Sprint(recipient))
	}
	slices.Sort(keys)
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(strings.Join(slices.Compact(keys), ","))))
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

// ReadIdentities reads files that age-keygen has written, and that editors may have saved since.
func ReadIdentities(paths []string) (all Identities, err error) {
	for _, path := range paths {
		identities, err := readIdentityFile(path)
		if err != nil {
			return nil, err
		}
		all = append(all, identities...)
	}
	return all, nil
}

func readIdentityFile(path string) (Identities, error) {
	if strings.HasPrefix(path, "AGE-SECRET-KEY-") {
		return nil, errors.New("pass the name of a file with the private key, not the key itself")
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxIdentityFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxIdentityFile {
		return nil, fmt.Errorf("%s is not an age identity file: it is larger than 1 MiB", path)
	}
	identities, err := parseIdentities(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not an age identity file: %w", path, err)
	}
	return identities, nil
}

// parseIdentities parses the content of an identity file. Its errors do not quote the content.
func parseIdentities(saved []byte) (all Identities, err error) {
	text, err := textfile.Normalize(saved)
	if bytes.HasPrefix(saved, []byte(ageMagic)) || bytes.Contains(text, []byte(armor.Header)) {
		return nil, errors.New("it is encrypted; pass a key that has a passphrase as <(age --decrypt FILE)")
	}
	if err != nil {
		return nil, err
	}
	for number, line := range textfile.Lines(text) {
		if line[0] == '#' || bytes.HasPrefix(line, []byte("Public key: ")) { // age-keygen prints the latter
			continue
		}
		identities, err := age.ParseIdentities(strings.NewReader(textfile.Unquote(string(line))))
		if err != nil {
			return nil, fmt.Errorf("line %d is not a valid private key, which starts with AGE-SECRET-KEY-", number)
		}
		all = append(all, identities...)
	}
	if len(all) == 0 {
		return nil, errors.New("no line starts with AGE-SECRET-KEY-")
	}
	return all, nil
}

// isArmoredInUTF16 reports whether start is the beginning of an armored file in UTF-16.
func isArmoredInUTF16(start []byte) bool {
	size := 2 * (1 + len(armor.Header)) // with the byte-order mark
	text, err := textfile.Decode(start[:min(size, len(start))])
	return err == nil && string(text) == armor.Header
}

// Decrypt returns the plaintext of r, which may be armored, or the content of r if it is not
// encrypted. The error for invalid ciphertext matches backup.ErrDamaged, both here and from Read.
func (i Identities) Decrypt(r io.Reader) (plaintext io.Reader, isEncrypted bool, err error) {
	var readErr error // a failure of r says nothing about the backup
	buffered := bufio.NewReader(errorMapper{r, func(err error) error {
		readErr = err
		return err
	}})
	explain := func(err error) error {
		if readErr != nil {
			return readErr
		}
		if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
			return fmt.Errorf("decrypt the backup: %w", err)
		}
		return fmt.Errorf("%w: %v", backup.ErrDamaged, err)
	}
	start, err := buffered.Peek(peekSize)
	text := bytes.TrimLeft(start, byteOrderMark+" \t\r\n")
	var ciphertext io.Reader = buffered
	switch {
	case err != nil && err != io.EOF:
		return nil, false, err
	case bytes.HasPrefix(text, []byte(armor.Header)):
		_, _ = buffered.Discard(len(start) - len(text)) // cannot fail, because the bytes are buffered
		ciphertext = armor.NewReader(buffered)
	case isArmoredInUTF16(start):
		return nil, true, errors.New("the armored backup is in UTF-16; convert it to UTF-8")
	case !bytes.HasPrefix(start, []byte(ageMagic)):
		return buffered, false, nil
	}
	if len(i) == 0 {
		return nil, true, ErrEncrypted
	}
	plaintext, err = age.Decrypt(ciphertext, i...)
	if err != nil {
		return nil, true, explain(err)
	}
	return errorMapper{plaintext, explain}, true, nil
}

// errorMapper passes the errors of a reader, other than io.EOF, through a function.
type errorMapper struct {
	reader   io.Reader
	mapError func(error) error
}

// Read implements io.Reader.
func (m errorMapper) Read(p []byte) (int, error) {
	n, err := m.reader.Read(p)
	if err != nil && err != io.EOF {
		err = m.mapError(err)
	}
	return n, err
}
