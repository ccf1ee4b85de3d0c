package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/protocol7/snakes/node/textfile"
)

// Read returns the secrets in the file at path. The error says what is wrong with the file, and
// which command corrects it if there is one. It contains nothing from the file.
func Read(path string) (Set, error) {
	return readValid(path, func([]byte, Set) error { return nil })
}

// Reread is [Read] for a running node that has the secrets in current. It rejects a line that
// consists of one of these and another secret without a line end between them. Unless the node is
// alone, Reread also rejects a file without any secret of current, since no other node could
// connect to this one.
func Reread(path string, current Set, alone bool) (Set, error) {
	return readValid(path, func(text []byte, set Set) error {
		if number := current.findJoined(text, set); number > 0 {
			return fmt.Errorf("line %d contains a current secret followed by another secret; put each secret on its own line", number)
		}
		if !alone && !slices.ContainsFunc(set.all(), current.contains) {
			return errors.New("it contains none of the current secrets, so no other node could connect to this node; " +
				"add the new secret alongside the old secret first or, if all other nodes have only the new secret, restart this node")
		}
		return nil
	})
}

// readValid returns the secrets in a file unless validate returns an error.
func readValid(path string, validate func(text []byte, set Set) error) (Set, error) {
	text, err := ReadFile(path)
	if err != nil {
		return Set{}, fmt.Errorf("secret file: %w", err)
	}
	set, err := Parse(text)
	if err == nil {
		err = validate(text, set)
	}
	if err != nil {
		return Set{}, fmt.Errorf("secret file %s: %w", path, err)
	}
	return set, nil
}

// MaxFile is the size in bytes of the largest file that [ReadFile] reads.
const MaxFile = 256 << 10

// ReadFile returns the content of a file with secrets of any kind, which only its owner may be able
// to read. If other users can, the error has the command that corrects this. Files of more than
// MaxFile bytes are errors, too.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat() // of the open file, since another one may have its name by now
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if problem := accessProblem(info); problem != "" {
		return nil, fmt.Errorf("%s %s; run: chmod 600 %s (if that is not possible, mount it with mode 0400 or use a copy: install -m 600 %s COPY)", path, problem, path, path)
	}
	text, err := io.ReadAll(io.LimitReader(file, MaxFile+1))
	if err == nil && len(text) > MaxFile {
		err = fmt.Errorf("%s is larger than %d bytes", path, MaxFile)
	}
	return text, err
}

// Create writes a new secret to a new file at path, see [CreateFile].
func Create(path string) error { return CreateFile(path, Generate()+"\n") }

// CreateFile writes text to a new file at path that only its owner can read. It never overwrites: if
// path exists, the error matches [fs.ErrExist].
func CreateFile(path, text string) (err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create a secret file: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("create a secret file: %w", err), os.Remove(path))
		}
	}()
	_, err = io.WriteString(file, text)
	return errors.Join(err, file.Sync(), file.Close())
}

// Add appends a line with a new secret to the file at path.
func Add(path string) error {
	return rewrite(path, func(lines [][]byte) ([][]byte, error) { return append(lines, []byte(Generate())), nil })
}

// UseLast makes the last secret in the file at path the first, which nodes use. It fails if there
// is no other one.
func UseLast(path string) error {
	return rewrite(path, func(lines [][]byte) ([][]byte, error) {
		last := len(lines) - 1
		if last == 0 {
			return nil, errors.New("the file has only one secret; add the new secret first")
		}
		return append([][]byte{lines[last]}, lines[:last]...), nil
	})
}

// KeepFirst removes all secrets but the first, which nodes use, from the file at path.
func KeepFirst(path string) error {
	return rewrite(path, func(lines [][]byte) ([][]byte, error) { return lines[:1], nil })
}

// rewrite changes the lines of the file at path, which has one at least. It does not change a file
// that [Read] rejects.
//
// It writes in place, which keeps the owner and the mode: a new file would belong to the user of
// this process, and a node that runs as another one could not read it.
func rewrite(path string, change func(lines [][]byte) ([][]byte, error)) error {
	var text []byte
	if _, err := readValid(path, func(saved []byte, _ Set) error {
		var lines [][]byte
		for _, line := range textfile.Lines(saved) {
			lines = append(lines, line)
		}
		lines, err := change(lines)
		text = append(bytes.Join(lines, []byte("\n")), '\n')
		return err
	}); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("change the secret file: %w", err)
	}
	if err := errors.Join(overwrite(file, text), file.Close()); err != nil {
		return fmt.Errorf("change the secret file: %w", err)
	}
	return nil
}

// EditFile replaces the content of a file that [ReadFile] accepts with the result of change, unless
// that fails. The file keeps its owner and mode. On Unix, concurrent calls take turns.
func EditFile(path string, change func(text []byte) ([]byte, error)) (err error) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := lock(file); err != nil {
		return err
	}
	text, err := ReadFile(path)
	if err != nil {
		return err
	}
	if text, err = change(text); err != nil {
		return err
	}
	return overwrite(file, text)
}

// overwrite replaces the content of a file that has just been opened. It truncates the file last, so
// that a node never finds it empty.
func overwrite(file *os.File, text []byte) error {
	if _, err := file.Write(text); err != nil {
		return err
	}
	return errors.Join(file.Truncate(int64(len(text))), file.Sync())
}
