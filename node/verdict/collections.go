package verdict

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// collectionProblems returns a warning if collections are about to reach the maximum value size.
func (c *cluster) collectionProblems() []Problem {
	var keys, descriptions []string
	for _, n := range c.responding {
		for _, large := range n.view.LargeCollections {
			if slices.Contains(keys, large.Key) {
				continue
			}
			keys = append(keys, large.Key)
			name := strconv.Quote(large.Key)
			if large.Key == "" {
				name = "a key that this token may not read"
			}
			descriptions = append(descriptions, fmt.Sprintf("%s (%d%%)", name, 100*large.Size/max(1, large.Limit)))
		}
	}
	if keys == nil {
		return nil
	}
	return []Problem{{
		Code: CodeCollectionLarge,
		Word: OK,
		What: "Redis collections are close to the maximum value size: " + strings.Join(descriptions, ", ") + ".",
		Do: "At the limit, adding members fails with TOOLARGE. Remove members, raise --max-value, or move the " +
			"application to an atomic database, where collections have no size limit.",
	}}
}
