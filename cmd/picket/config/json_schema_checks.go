package config

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

// checkJSONSchema returns the schema of an entry of "checks".
func checkJSONSchema() *jsonSchema {
	policy := jsonProperties{
		"name":         jsonName("The name of the check in the status. The default is its address or program.").named("check-name"),
		"precondition": jsonBool("true requires the check to pass before the group's resources start, instead of after.", false).named("precondition"),
		"clone":        jsonBool("true runs the check on every node. The group runs on a node where it passes.", false).named("check-clone"),
		"service":      jsonText("The resource that a failure restarts. The default is all services of the group.").named("check-service"),
		"on_fail": jsonEnum("The response to a failure. The default is 'restart' if the group starts a service that is checked, and otherwise 'move'.",
			state.OnFailRestart, state.OnFailMove, state.OnFailStop, state.OnFailFence, state.OnFailIgnore).named("check-on-fail"),
		"start_timeout": jsonDuration("How long a start waits for the check to pass. The default is the rest of the group's start timeout.",
			100*time.Millisecond, time.Hour).named("check-start-timeout"),
	}
	probes, entries := probeJSONProperties(), jsonProperties{}
	for _, k := range kinds.Checks {
		entries[k.Name] = jsonMapping("", mergeKeys(policy, probes[k.Name]))
	}
	return jsonTypedEntry("check", entries)
}

// clientCheckJSONSchema returns the schema of "client_check".
func clientCheckJSONSchema() *jsonSchema {
	common := jsonProperties{
		"grace": jsonDuration("How long after a start failed probes are ignored, so that routers and load balancers can converge.",
			0, state.MaxTimeout).withDefault(defaultClientCheckGrace).named("client-check-grace"),
	}
	probes, entries := probeJSONProperties(), jsonProperties{}
	for _, name := range clientCheckSyntax.kindNames {
		entries[name] = jsonMapping("", mergeKeys(common, probes[name]))
	}
	entry := jsonTypedEntry("client-check", entries)
	entry.target.Description = "A probe of the service address that the other nodes make. The group moves if most of them fail."
	return entry
}

// probeJSONProperties returns the keys that each kind of check reads itself.
func probeJSONProperties() map[string]jsonProperties {
	schedule := jsonProperties{
		"interval": jsonDuration("The time between two probes.", minMonitorInterval, time.Hour).withDefault(kinds.DefaultCheckInterval).named("check-interval"),
		"timeout": jsonDuration("The time allowed for one probe.", 100*time.Millisecond, 10*time.Minute).withDefault(kinds.DefaultCheckTimeout).
			named("check-timeout"),
		"rise": jsonInt("The number of successful probes in a row after which the check passes.", 1, state.MaxCheckStreak).
			withDefault(kinds.DefaultCheckRise).named("rise"),
		"fall": jsonInt("The number of failed probes in a row after which the check fails.", 1, state.MaxCheckStreak).
			withDefault(kinds.DefaultCheckFall).named("fall"),
	}
	exchange := jsonProperties{
		"send":         jsonText(`Text to send. Within double quotes, \r\n is a line break.`).named("send"),
		"expect":       jsonText("Text that the response must contain.").named("expect"),
		"expect_regex": jsonText("A regular expression in RE2 syntax that the response must match.").named("expect-regex"),
	}
	headerValue := jsonMapping("A value, or {file: PATH} for a secret.", jsonProperties{
		"file": jsonPath("A file that contains the whole value. It must have mode 0600 and exist on every node."),
	}, "file")
	headerValue.Type = append(headerValue.Type, "string", "number", "boolean")
	return map[string]jsonProperties{
		"http": mergeKeys(schedule, exchange, jsonProperties{
			"http":          jsonPattern("The URL to request.", httpURLSyntax, "an http:// or https:// URL"),
			"method":        jsonText("The request method. The default is GET."),
			"status":        jsonTexts("The accepted status codes and ranges, such as [200, 300-399]. The default is 200-399.", 1, 0),
			"headers":       jsonMap("The request headers, including Host.", nil, headerValue, 0).orEmpty(),
			"user":          jsonText("The user name for basic authentication."),
			"password_file": jsonPath("A file that contains the password for basic authentication."),
			"redirects":     jsonBool("true follows redirects to the same host.", false),
			"ca_file":       jsonPath("A PEM file with the CA certificates to trust. The default is the system's certificates."),
			"server_name":   jsonText("The name that the server's certificate must have. The default is the Host header."),
			"cert_file":     jsonPath("A PEM file with a client certificate."),
			"key_file":      jsonPath("A PEM file with the private key of the client certificate. It must have mode 0600."),
			"insecure":      jsonBool("true accepts any server certificate.", false),
		}),
		"tcp": mergeKeys(schedule, exchange, jsonProperties{
			"tcp": jsonPattern("The host and port to connect to.", `.:[0-9]+$`, "HOST:PORT, such as 127.0.0.1:6379"),
		}),
		"postgresql_login": mergeKeys(schedule, jsonProperties{
			"postgresql_login": jsonPattern("The host and port of the PostgreSQL server to log in to.", `.:[0-9]+$`, "HOST:PORT, such as 192.168.60.210:5432"),
			"user":             jsonText("The role that logs in."),
			"password_file":    jsonPath("A file that contains the role's password. It must have mode 0600."),
			"database":         jsonText("The database to connect to. The default is the name of the role."),
			"query":            jsonText("The statement to run. The default is 'select 1'."),
			"expect":           exchange["expect"],
			"expect_regex":     exchange["expect_regex"],
			"ca_file":          jsonPath("A PEM file with the CA certificates to trust. It makes TLS mandatory."),
			"server_name":      jsonText("The name that the server's certificate must have. The default is the host."),
		}),
		"command": mergeKeys(schedule, jsonProperties{
			"command": argumentsJSONSchema("A shell command, or a list of a program and its arguments. It must exit with 0 if the service is healthy.", 1),
			"user":    jsonText("The user who runs the command, as USER or USER:GROUP. The default is root."),
		}),
	}
}
