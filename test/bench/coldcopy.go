//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/protocol7/snakes/test/support/volume"
)

// coldCopyLimit is how long a new node may take to copy all keys.
const coldCopyLimit = 2 * time.Hour

// measureColdCopies returns the cells for a backup and for the join of a second node. The only server of s must be
// stopped, and is stopped again afterwards.
func (b *bench) measureColdCopies(ctx context.Context, r rival, s *system, v *volume.Volume) ([]string, error) {
	if r.name == "valkey" {
		return []string{"", ""}, nil
	}
	target, err := b.createVolume()
	if err != nil {
		return nil, err
	}
	backup := func() error {
		return exec.CommandContext(ctx, r.program, "backup", "-", "--server", s.servers[0]).Run()
	}
	join := func() error { return b.joinReplica(ctx, r.program, s.servers[0], target) }
	var cells []string
	for _, copyAll := range []func() error{backup, join} {
		if _, err = restartCold(ctx, s, v); err != nil {
			break
		}
		before, beforeErr := v.Reads()
		began := time.Now()
		copyErr := copyAll()
		took := time.Since(began)
		after, afterErr := v.Reads()
		if err = errors.Join(beforeErr, copyErr, afterErr, s.processes[0].stop()); err != nil {
			break
		}
		perKey := float64(after-before) / float64(b.keys)
		cells = append(cells, fmt.Sprintf("%s, %.2f reads per key", formatDuration(took), perKey))
	}
	return cells, errors.Join(err, target.Limit(volume.Speed{}), target.Close())
}

// joinReplica runs a new node on target until it has copied all keys. It is a replica, so that the server keeps its
// majority afterwards.
func (b *bench) joinReplica(ctx context.Context, binary, server string, target *volume.Volume) error {
	ports, err := freePorts(1)
	if err := errors.Join(err, target.Limit(volume.Small)); err != nil {
		return err
	}
	p, err := startProcess("the new node", b.dir+"/new.log", binary, "--port", fmt.Sprint(ports[0]), "--replica",
		"--data", target.Dir+"/new", "--cluster", "bench", "--name", "new", "--atomic-db", "0",
		"--join", strings.TrimPrefix(server, "http://"))
	if err != nil {
		return err
	}
	defer p.kill()
	var exitErr error
	err = waitFor(ctx, coldCopyLimit, "the copy", func() error {
		if exitErr = p.checkRunning(); exitErr != nil {
			return nil
		}
		_, err := getBody(ctx, loopbackURLs(ports)[0]+"/-/ready")
		return err
	})
	return errors.Join(err, exitErr)
}

// createVolume returns an empty volume for b.keys, which is not limited yet.
func (b *bench) createVolume() (*volume.Volume, error) {
	dir, err := os.MkdirTemp(b.dir, "volume")
	if err != nil {
		return nil, err
	}
	kind := volume.Kind{Type: "ext4", IsLimited: true}
	v, err := volume.Create(dir, kind, minVolumeBytes+int64(b.keys)*volumeBytesPerKey)
	if err != nil {
		return nil, fmt.Errorf("this part lacks %w", err)
	}
	return v, nil
}

// restartCold starts the stopped server of s on a slow volume with an empty cache, and returns how long that took.
func restartCold(ctx context.Context, s *system, v *volume.Volume) (time.Duration, error) {
	// Mounting the volume again empties its cache.
	if err := errors.Join(v.Limit(volume.Speed{}), v.Restore(), v.Limit(volume.Small)); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := s.restartServer(0); err != nil {
		return 0, err
	}
	err := waitFor(ctx, coldStartLimit, "the restart", func() error { return s.ready(ctx, s.servers) })
	return time.Since(began), err
}
