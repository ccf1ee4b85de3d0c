package resp

// Feature is something that Redis offers and snakes lacks or limits. The set is fixed, so that logs
// and reports can name a feature without quoting client input. The zero value is no feature.
type Feature uint8

// The features that a command or script can lack. Nodes exchange their numbers, which must not change.
const (
	// OtherCommand is a command or subcommand that belongs to no other feature.
	OtherCommand Feature = iota + 1
	SeveralDatabases
	LargeValues
	LargeScripts
	FieldTTLs
	_
	_
	_
	Geospatial
	Functions
	Serialization
	Modules
	Tracking
	Configuration
	LuaCoroutines
	LuaJSONSettings
	LuaFunctions
	// LargeTransactions is used only for errors that contain no input of a client.
	LargeTransactions
)

var featureNames = [...]string{
	OtherCommand:     "this command",
	SeveralDatabases: "transactions across databases",
	LargeValues:      "data above the size limits",
	LargeScripts:     "scripts above the limits on size, CPU time or memory",
	FieldTTLs:        "TTLs on hash fields",
	Geospatial:       "geospatial indexes",
	Functions:        "functions",
	Serialization:    "the serialization format",
	Modules:          "modules",
	Tracking:         "client-side caching",
	Configuration:    "changing the configuration",
	LuaCoroutines:    "Lua coroutines",
	LuaJSONSettings:  "the settings of cjson",
	LuaFunctions:     "a function of the Lua library",

	LargeTransactions: "transactions above the limits of a database",
}

// String returns a phrase that completes "snakes does not support", or "" for the zero Feature.
func (f Feature) String() string { return featureNames[f] }

// Lacking returns a copy of r that is attributed to a missing feature.
func (r Reply) Lacking(f Feature) Reply {
	r.Lacks = f
	return r
}
