package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
)

// importForecast predicts how the cluster would respond to the writes of an import. It applies the
// rules of the nodes to the token's permissions and to the keys that exist now.
type importForecast struct {
	access   client.Access
	ifAbsent bool
	sizes    map[string]int64 // of the existing values; empty if the outcome does not depend on them
	admitted uint64

	groupsErr error // why the cluster rejects consumer groups, or nil
}

func (r *remoteCommands) requestMembers(ctx context.Context) (members client.Members, err error) {
	err = r.sendRequest(ctx, func(ctx context.Context, c *client.Client) error {
		members, err = c.Members(ctx)
		return err
	})
	return members, err
}

// checkFeature returns why the cluster lacks a feature that depends only on releases, or nil.
func checkFeature(members client.Members, f membership.Feature) error {
	for _, unavailable := range members.UnavailableFeatures {
		if unavailable.Name == string(f) {
			return errors.New(printable(unavailable.Why))
		}
	}
	// A node before 1.6.0 lists no features, but reports the revisions that decide them.
	var s membership.Snapshot
	for _, m := range members.Members {
		s.Members = append(s.Members, membership.Member{
			Name: printable(m.Name), Protocol: uint8(m.Protocol), Vacant: m.Vacant, Counted: true,
			Enrolled: m.Protocol != 0 && m.State != string(membership.Joining),
		})
	}
	return s.Check(f)
}

// newImportForecast returns the forecast for an import of keys that all start with prefix.
func (r *remoteCommands) newImportForecast(
	ctx context.Context, c *client.Client, prefix string, ifAbsent bool,
) (*importForecast, error) {
	f := &importForecast{access: client.Access{Role: "write"}, ifAbsent: ifAbsent, sizes: make(map[string]int64)}
	limited, cancel := r.withTimeout(ctx)
	defer cancel()
	members, err := c.Members(limited)
	switch {
	case err != nil:
		return nil, err
	case members.Access != nil:
		f.access = *members.Access
	case r.token != "":
		fmt.Fprintln(r.stderr,
			"the token's scope and size limit were not checked, because the node is older than 1.3.0")
	}
	f.groupsErr = checkFeature(members, membership.ConsumerGroups)
	if f.access.Role != "write" && f.access.Role != "admin" {
		return nil, fmt.Errorf("the import would fail, because the token has the %s role; use a write token",
			printable(f.access.Role))
	}
	if members.Alive < members.Quorum {
		return nil, fmt.Errorf("the import would fail: %w: only %d of %d members are available",
			client.ErrQuorum, members.Alive, members.Known)
	}
	if !ifAbsent && f.access.Quota == nil {
		return f, nil
	}
	for span := (client.Span{Prefix: prefix, Limit: client.MaxPage}); ; {
		page, err := r.fetchPage(ctx, c, span, client.Default)
		if err != nil {
			return nil, err
		}
		for _, key := range page.Keys {
			f.sizes[key.Key] = key.Size
		}
		if page.Next == "" {
			return f, nil
		}
		span.After = page.Next
	}
}

// write predicts the write of a value with the given size. It returns false if --if-absent would
// keep an existing value, and an error if the node would reject the write.
func (f *importForecast) write(key string, size int64) (isWritten bool, err error) {
	if !strings.HasPrefix(key, f.access.Prefix) {
		return false, fmt.Errorf(
			"the import would fail at %s, because the token can access only keys that start with %s",
			key, printable(f.access.Prefix))
	}
	old, exists := f.sizes[key]
	growth := disk.FileBytes(key, size)
	if exists {
		growth -= disk.FileBytes(key, old)
	}
	quota := f.access.Quota
	if quota != nil && growth > 0 && (quota.IsReached() || growth > quota.MaxBytes) {
		return false, fmt.Errorf("the import would fail after about %s: %w: the token is limited to max-size=%s",
			pluralize(f.admitted, "key"), client.ErrQuota, printable(quota.MaxSize))
	}
	if exists && f.ifAbsent {
		return false, nil
	}
	if quota != nil {
		quota.Bytes += growth
	}
	f.admitted++
	return true, nil
}

// writeName is like write for the name of a Redis key.
func (f *importForecast) writeName(name string, size int64) (isWritten bool, err error) {
	return f.write(client.EncodeLongName(client.ShortenName(name)), size)
}

// commonPrefix returns the longest prefix of two keys that does not split an escape sequence.
func commonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	if escape := strings.LastIndexByte(a[:n], '%'); escape >= 0 && escape > n-3 {
		n = escape
	}
	return a[:n]
}

// predict prints the result that putKeys would have, or returns its error.
func (i *importer) predict(ctx context.Context, c *client.Client) error {
	forecast, err := i.newImportForecast(ctx, c, i.commonPrefix, i.ifAbsent)
	if err != nil {
		return err
	}
	for e, err := range i.entries {
		if err != nil {
			return err
		}
		if e.invalid != nil || e.Folder || hasExpired(e.Entry) {
			continue
		}
		isWritten, err := forecast.write(e.key, e.Size())
		if err != nil {
			return err
		}
		if !isWritten {
			i.result.Existing++
		}
	}
	if err := i.checkNode(ctx, c); err != nil {
		return err
	}
	i.result.Copied = forecast.admitted
	fmt.Fprintf(i.stderr, "would import %s\n", pluralize(forecast.admitted, "key"))
	if i.result.Existing > 0 {
		fmt.Fprintf(i.stderr, "would skip %s that already existed\n", pluralize(i.result.Existing, "key"))
	}
	return nil
}
