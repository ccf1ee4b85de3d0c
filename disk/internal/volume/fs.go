package volume

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// FS has all operations of a store on files, so that tests can make each of them fail.
// Names are relative to the data directory and use slashes; "." is the data directory.
type FS interface {
	// Lock locks the directory for this process until the lock is closed. If it is locked already,
	// the error is a *LockedError.
	Lock() (io.Closer, error)
	// List returns the names in a directory, or fs.ErrNotExist.
	List(dir string) ([]string, error)
	ReadFile(name string) ([]byte, error)
	// Mkdir creates a directory, unless it exists.
	Mkdir(dir string) error
	OpenFile(name string, flag int) (File, error)
	OpenDir(dir string) (Directory, error)
	// Rename replaces to atomically, if it exists.
	Rename(from, to string) error
	// Remove removes a file, unless there is none.
	Remove(name string) error
}

// File is an open file.
type File interface {
	io.ReadWriteCloser
	io.ReaderAt
	io.WriterAt
	Truncate(size int64) error
	Stat() (fs.FileInfo, error)
	// Sync makes the file's content and length durable. For a new length this is certain only after
	// a sync of a directory; see checkLogWrites.
	Sync() error
}

// Directory is an open directory.
type Directory interface {
	// Sync makes the names in the directory durable.
	Sync() error
	// SyncAll makes durable all files and names below the directory. It fails if any of them could
	// not be written since the directory was opened. Files that another process wrote are certain
	// to be included only if others is set.
	SyncAll(others bool) error
	Close() error
}

// The flags for FS.OpenFile.
const (
	ReadOnly  = os.O_RDONLY
	ReadWrite = os.O_RDWR
	InPlace   = os.O_WRONLY | os.O_CREATE // made durable by SyncAll
	CreateNew = os.O_RDWR | os.O_CREATE | os.O_EXCL
)

// OSFS is the part of the operating system's file system below root.
type OSFS struct {
	root string
	// syncVolume makes durable everything in the file system of an open directory. It is nil if no
	// call is known to do that here; then each file is synced after it has been written.
	syncVolume func(*os.File) error
	lock       *os.File // nil before Lock
}

// NewOSFS durably creates the directory root, unless it exists.
func NewOSFS(root string) (*OSFS, error) {
	var made []string
	for dir := root; ; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err == nil && !info.IsDir() {
			return nil, fmt.Errorf("data directory: %s is not a directory", dir)
		}
		if err == nil || dir == filepath.Dir(dir) {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("data directory: %w", err)
		}
		made = append(made, dir)
	}
	if err := os.MkdirAll(root, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	for _, dir := range made { // a new directory is durable once its parent is synced
		if err := syncNames(filepath.Dir(dir)); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
	}
	return &OSFS{root: root, syncVolume: findVolumeSync(root)}, nil
}

// syncNames makes the names in a directory durable.
func syncNames(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(syncDirectory(d), d.Close())
}

// SyncRoot makes the names in the root durable. Unlike a sync of an open directory, it does not use the lock file.
func (o *OSFS) SyncRoot() error { return syncNames(o.root) }

// SyncsEachFile reports whether closing a file that was opened with InPlace syncs it, because no call is known to
// sync the whole file system.
func (o *OSFS) SyncsEachFile() bool { return o.syncVolume == nil }

// Path returns the operating system's path of a name.
func (o *OSFS) Path(name string) string { return filepath.Join(o.root, filepath.FromSlash(name)) }

// List implements FS.
func (o *OSFS) List(dir string) ([]string, error) {
	d, err := os.Open(o.Path(dir))
	if err != nil {
		return nil, err
	}
	names, err := d.Readdirnames(-1)
	return names, errors.Join(err, d.Close())
}

// ReadFile implements FS. It keeps the access time where possible, because the kernel would later write the
// inodes of all files that were read, in one burst.
func (o *OSFS) ReadFile(name string) ([]byte, error) {
	f, err := openFile(o.Path(name), ReadOnly|keepAccessTime, 0)
	if errors.Is(err, fs.ErrPermission) { // only the owner of a file may use that flag
		return os.ReadFile(o.Path(name))
	}
	if err != nil {
		return nil, err
	}
	defer closeQuietly(f)
	var content bytes.Buffer
	if info, err := f.Stat(); err == nil { // the size is only a hint
		content.Grow(int(info.Size()) + bytes.MinRead)
	}
	_, err = content.ReadFrom(f)
	return content.Bytes(), err
}

// Mkdir implements FS.
func (o *OSFS) Mkdir(dir string) error {
	if err := os.Mkdir(o.Path(dir), 0o700); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// OpenFile implements FS. Only the owner can access the files.
func (o *OSFS) OpenFile(name string, flag int) (File, error) {
	f, err := openFile(o.Path(name), flag, 0o600)
	if err != nil {
		return nil, err
	}
	if flag == InPlace && o.syncVolume == nil {
		return syncedFile{dataFile{f}}, nil
	}
	return dataFile{f}, nil
}

// syncedFile is durable once it is closed. It is synced while it is open, because the kernel may
// forget errors of closed files.
type syncedFile struct{ dataFile }

// Close implements File.
func (f syncedFile) Close() error { return errors.Join(f.Sync(), f.File.Close()) }

// OpenDir implements FS.
func (o *OSFS) OpenDir(dir string) (Directory, error) {
	d, err := os.Open(o.Path(dir))
	if err != nil {
		return nil, err
	}
	return openDirectory{d, o}, nil
}

type openDirectory struct {
	*os.File
	fs *OSFS
}

// Sync implements Directory.
func (d openDirectory) Sync() error {
	err := syncDirectory(d.File)
	if err == nil && d.fs.syncVolume == nil {
		err = d.fs.syncLockFile()
	}
	if err != nil {
		return err
	}
	return checkLogWrites(d.File)
}

// SyncAll implements Directory.
func (d openDirectory) SyncAll(others bool) error {
	if d.fs.syncVolume != nil {
		if err := d.fs.syncVolume(d.File); err != nil {
			return err
		}
		return checkLogWrites(d.File)
	}
	err := filepath.WalkDir(d.Name(), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = syncNames(path)
			if err == nil && !others && path != d.Name() {
				return fs.SkipDir // the files in it are synced already
			}
		} else if err == nil && others {
			var f *os.File
			if f, err = os.OpenFile(path, os.O_RDWR, 0); err == nil {
				err = errors.Join(f.Sync(), f.Close())
			}
		}
		if errors.Is(err, fs.ErrPermission) { // then this process has not written there either
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return d.fs.syncLockFile()
}

// syncLockFile makes names durable where syncing a directory has no effect. If a FUSE server does
// not implement that, Linux reports success (fuse_dir_fsync in fs/fuse/dir.c). Most such servers
// store their files in a file system with a log. When that syncs a file that has just changed, the
// log includes all earlier changes.
func (o *OSFS) syncLockFile() error {
	now := time.Now()
	// Without a changed lock file, the sync of the directory has to suffice.
	if o.lock == nil || os.Chtimes(o.lock.Name(), now, now) != nil {
		return nil
	}
	return o.lock.Sync()
}

// Rename implements FS.
func (o *OSFS) Rename(from, to string) error { return os.Rename(o.Path(from), o.Path(to)) }

// Remove implements FS.
func (o *OSFS) Remove(name string) error {
	if err := os.Remove(o.Path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Lock takes an operating system lock on the file "lock", which is released when the process exits
// for any reason. The file contains the process id, for the error message of other processes. It is
// never removed, because another process could lock the file during the removal.
func (o *OSFS) Lock() (io.Closer, error) {
	f, err := os.OpenFile(o.Path("lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		text, _ := io.ReadAll(io.LimitReader(f, 32)) // if it fails, the message has no process id
		f.Close()                                    // nothing was written
		if !errors.Is(err, errLocked) {
			return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
		}
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return nil, &LockedError{PID: pid}
	}
	_, err = f.WriteAt(fmt.Appendf(nil, "%-10d\n", os.Getpid()), 0)
	if err != nil && !IsFull(err) { // on a full disk, the lock works without its text
		f.Close() // the first error is returned
		return nil, err
	}
	o.lock = f
	return f, nil
}

// errLocked is returned by lockFile if another open file holds the lock.
var errLocked = errors.New("locked")

// LockedError is returned by Lock if another open file holds the lock.
type LockedError struct {
	// PID is the id of the process that holds the lock, or 0 if it is unknown.
	PID int
}

// Error implements error.
func (e *LockedError) Error() string { return fmt.Sprintf("locked by process %d", e.PID) }
