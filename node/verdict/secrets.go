package verdict

import "fmt"

// secretRotationProblems reports the nodes that accept more than one cluster secret.
func (c *cluster) secretRotationProblems() []Problem {
	var names []string
	for _, n := range c.running() {
		if s := n.reportedSettings(); s != nil && s.SeveralSecrets {
			names = append(names, n.name())
		}
	}
	if names == nil {
		return nil
	}
	return []Problem{{
		Code: CodeSecretRotationUnfinished,
		Word: OK,
		What: fmt.Sprintf("The rotation of the cluster secret is unfinished: more than one secret is accepted by %s.",
			joinNames(names)),
		Do: "Complete the remaining steps, up to 'snakes secret --drop-unused', " +
			"and copy the secret file to every node after each one.",
	}}
}
