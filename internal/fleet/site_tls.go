package fleet

// UpdateTrust returns the instruction that makes the other site trust this site's current issuers.
func UpdateTrust(group string) string {
	return "set trust in the other site's [group.site] to the output of redfleet tls ca " + group + " at this site"
}

func (v *validator) siteTLS(path string, g GroupSpec) {
	switch {
	case g.Site == nil:
	case g.TLS == TLSBoth:
		v.errorf(path+".tls", `tls = "both" replicates in plaintext; with [group.site], use "on" or "off" at both sites`)
	case g.TLS != TLSOn && g.Site.Trust != "":
		v.errorf(path+".site.trust", `trust requires tls = "on"; set that at both sites, or remove trust`)
	case g.TLS == TLSOn && g.Site.Trust == "":
		v.warnf(path+".site", "the sites cannot connect until trust is set to the output of "+
			"redfleet tls ca %s at the other site", g.Name)
	}
}
