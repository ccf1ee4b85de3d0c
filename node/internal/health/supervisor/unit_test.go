package supervisor

import "testing"

func TestUnitIsThatOfTheControlGroup(t *testing.T) {
	for groups, want := range map[string]string{
		"0::/system.slice/snakes.service\n":                                                         "snakes.service",
		"0::/system.slice/system-snakes.slice/snakes@a.service\n":                                   "snakes@a.service",
		"0::/system.slice/snakes.service/node\n":                                                    "snakes.service",
		"5:cpu:/other.service\n1:name=systemd:/system.slice/snakes.service\n0::/\n":                 "snakes.service",
		"0::/user.slice/user-1000.slice/user@1000.service/app.slice/app-org.gnome.Terminal.slice\n": "",
		"0::/user.slice/user-1000.slice/session-3.scope\n":                                          "",
		"0::/\n": "", "": "", "nonsense": "",
	} {
		if got := parseUnit(groups); got != want {
			t.Errorf("%q: got %q, want %q", groups, got, want)
		}
	}
}

func TestUnitIsOnlyOneThatStartsThisProcess(t *testing.T) {
	const pid = 70
	for _, row := range []struct{ name, started, socket, want string }{
		{"the process of the service", "70", "/run/systemd/notify", "some.service"},
		{"the same without Type=notify", "70", "", "some.service"},
		{"the same under an old systemd", "", "/run/systemd/notify", "some.service"},
		{"a job of cron", "", "", ""},
		{"a child that has the variables of the service", "12", "/run/systemd/notify", ""},
	} {
		environment := map[string]string{"SYSTEMD_EXEC_PID": row.started, "NOTIFY_SOCKET": row.socket}
		if got := ownUnit("0::/system.slice/some.service\n", func(name string) string { return environment[name] }, pid); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}
