//go:build system && linux

package queues

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestNestJSThrottlerKeepsItsLimitAcrossAKill(t *testing.T) {
	t.Parallel()
	driver := writeFile(t, "throttler.mjs", readFile(t, "testdata/nestjs_throttler.mjs"))
	// The storage package does not accept NestJS 12.
	installNPM(t, filepath.Dir(driver), "@nest-lab/throttler-storage-redis@1.2.0", "ioredis@6.2.0",
		"@nestjs/common@11.2.16", "@nestjs/core@11.2.16", "@nestjs/throttler@6.8.0")
	testLimiter(t, "node", driver)
}

func TestSymfonySemaphoreKeepsItsLimitAcrossAKill(t *testing.T) {
	t.Parallel()
	testLimiter(t, "php", "testdata/symfony_semaphore.php")
}

// testLimiter lets several clients exhaust a limit, and kills their node when they have used half of it.
func testLimiter(t *testing.T, interpreter, driver string) {
	const clients, limit = 3, 200
	cluster.NeedPrograms(t, interpreter)
	b := startSnakes(t)
	b.startHAProxy()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	output, stdout, err := os.Pipe()
	cluster.Must(t, err)
	defer output.Close()
	var commands []*exec.Cmd
	for range clients {
		cmd := exec.CommandContext(ctx, interpreter, driver, token, strconv.Itoa(limit))
		cmd.Stdout, cmd.Stderr = stdout, stdout
		cluster.Must(t, b.Node(appMachine).Spawn(cmd))
		commands = append(commands, cmd)
	}
	stdout.Close()

	admitted := 0
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if lines.Text() != "admitted" {
			t.Log(lines.Text())
			continue
		}
		admitted++
		if admitted == limit/2 {
			b.Node(0).Kill() // HAProxy uses the first node
		}
	}
	for _, cmd := range commands {
		cluster.Must(t, cmd.Wait())
	}
	t.Logf("admitted %d of %d", admitted, limit)
	// A request whose reply is lost uses up a part of the limit.
	if least := limit - 5*clients; admitted > limit || admitted < least {
		t.Errorf("got %d admissions, want %d to %d", admitted, least, limit)
	}
}
