package distro

// refusedOpen describes why a server without a password cannot be adopted.
func refusedOpen(set settings, live map[string]string) (why []string) {
	if !set.password.IsZero() {
		why = append(why, "it requires no password, but its file has one: run CONFIG SET requirepass \"\" and CONFIG REWRITE")
	}
	if live["protected-mode"] == "yes" {
		why = append(why, "it has no password and is in protected mode, which replicas on other hosts cannot pass: "+
			"set requirepass and masterauth (CONFIG SET, CONFIG REWRITE); its clients must then send that password")
	}
	return why
}
