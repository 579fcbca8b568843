package adopt

// checkSentinelPasswords checks that the sentinels authenticate with the servers' password, and
// require that password or none.
func (s *search) checkSentinelPasswords() {
	want := s.out.Password
	open := s.sentinels[0].Password == ""
	for _, v := range s.sentinels {
		switch {
		case (v.Password == "") != open:
			s.refuse("some sentinels require a password and some do not; make them the same")
		case !open && v.Password != want:
			s.refuse("the sentinel on %s has a different password from the servers; redfleet uses one password for both", v.node)
		}
		if v.AuthUser == "" && v.AuthPass != want || v.AuthUser != "" && !s.acceptsLogin(v.AuthUser, v.AuthPass) {
			s.refuse("the sentinel on %s has an auth-pass for %s in its file that does not match the servers' password: run SENTINEL SET %s auth-pass …", v.node, s.ask.MasterName, s.ask.MasterName)
		}
	}
	if open {
		s.warn("the sentinels have no password, and adoption does not set one: anyone who can reach them can trigger a failover")
	}
}
