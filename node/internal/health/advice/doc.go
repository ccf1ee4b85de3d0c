// Package advice suggests an operator's next steps: in the [Banner] at startup, and in the warnings that an [Advisor]
// logs while the node runs. Package verdict makes the suggestions of snakes status.
package advice
